//! Runs `libra admin` as a process.

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{CommandOutput, Libra, libra, until};
use libra_tests::scene::TIME_LIMIT;
use serde_json::Value;

/// `libra admin` with an endpoint, and perhaps a token.
pub(crate) struct Admin {
    pub(crate) endpoint: String,
    token: Option<String>,
}

impl Admin {
    pub(crate) fn of(node: &Libra) -> Self {
        Self::at(&format!("127.0.0.1:{}", node.grpc()))
    }

    pub(crate) fn at(endpoint: &str) -> Self {
        Self {
            endpoint: endpoint.to_owned(),
            token: None,
        }
    }

    pub(crate) fn with_token(node: &Libra, token: &str) -> Self {
        Self {
            token: Some(token.to_owned()),
            ..Self::of(node)
        }
    }

    pub(crate) async fn run(&self, line: &str) -> Result<CommandOutput> {
        let file = tempfile::NamedTempFile::new()?;
        let path = file.path().display().to_string();
        let mut words = vec!["admin", "--endpoint", &self.endpoint];
        if let Some(token) = &self.token {
            std::fs::write(&file, token)?;
            words.extend(["--token-file", &path]);
        }
        words.extend(line.split(' '));
        libra(&words).await
    }

    pub(crate) async fn json(&self, line: &str) -> Result<Value> {
        self.run(&format!("{line} -o json")).await?.json()
    }

    /// What a command prints, whatever its exit code is.
    pub(crate) async fn text(&self, line: &str) -> Result<String> {
        Ok(on_one_line(&self.run(line).await?))
    }

    pub(crate) async fn until_prints(&self, line: &str, part: &str) -> Result<()> {
        until(part, TIME_LIMIT, || async {
            Ok(self.text(line).await?.contains(part))
        })
        .await
    }

    /// Waits until a [`Self::script`] passes. For commands that report a short stall of a node, as `doctor` does.
    pub(crate) async fn until_script(&self, script: &str) -> Result<()> {
        let passes = || async { Ok(self.script(script).await.is_ok()) };
        if until(script, TIME_LIMIT, passes).await.is_err() {
            // This error has the output.
            self.script(script).await?;
        }
        Ok(())
    }

    /// Runs the lines that begin with `$`. The lines below a command say what is expected of it:
    ///
    /// - `exit N`: its exit code, if that is not 0;
    /// - `! TEXT`: something that it must not print;
    /// - any other line: a part of what it prints. Line breaks and runs of spaces count as one space.
    pub(crate) async fn script(&self, script: &str) -> Result<()> {
        ensure!(script.starts_with("$ "), "no command: {script}");
        for step in script.split("$ ").skip(1) {
            let mut lines = step.trim().lines().map(str::trim);
            let ended = self.run(lines.next().context("no command")?).await?;
            let (printed, mut code) = (on_one_line(&ended), 0);
            for line in lines {
                match line.split_once(' ') {
                    Some(("exit", number)) => code = number.parse()?,
                    Some(("!", part)) => ensure!(!printed.contains(part), "{step}\n{ended:?}"),
                    _ => ensure!(printed.contains(line), "{step}\n{ended:?}"),
                }
            }
            ensure!(ended.code == code, "{step}\n{ended:?}");
        }
        Ok(())
    }
}

fn on_one_line(ended: &CommandOutput) -> String {
    let both = format!("{} {}", ended.out, ended.err);
    both.split_whitespace().collect::<Vec<_>>().join(" ")
}
