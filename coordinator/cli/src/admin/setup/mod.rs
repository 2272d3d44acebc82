//! `libra admin export` and `libra admin apply`.
//!
//! [`write`](mod@write) and [`read`](mod@read) convert between the file and the gRPC message. The server checks the values and
//! computes the differences, so a new setting or field needs no change here.

mod read;
#[cfg(test)]
mod tests;
mod write;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use chrono::{DateTime, Utc};
use clap::Args;
use libra_config::yaml::Malformed;
use libra_proto::admin::{ApplySetupRequest, ExportSetupRequest, SetupAction, SetupDifference};
use serde::Serialize;
use tonic_types::StatusExt as _;

use super::client::{Client, Effect, call, read};
use super::error::AdminError;
use crate::output::{Page, Printable, Sink, count, without_control_characters};
use crate::tell;
use read::SetupFile;

#[derive(Debug, Args)]
pub(super) struct ApplyArguments {
    /// The file, in YAML or JSON; `-` reads standard input.
    #[arg(long, short, value_name = "FILE")]
    file: PathBuf,
    /// Only checks the file and prints the differences. The exit code is 5 if there are any.
    #[arg(long)]
    dry_run: bool,
    /// Also removes what the file does not list, in the sections that it has. Secrets and owners stay.
    #[arg(long)]
    prune: bool,
}

/// Prints the setup of the cluster.
pub(super) async fn export(client: &mut Client, sink: &Sink) -> Result<(), AdminError> {
    let response = read!(
        client,
        "export the setup",
        export_setup(ExportSetupRequest {})
    )?;
    warn(&response.warnings);
    let text = write::document(&response.setup.unwrap_or_default(), sink.format)?;
    Ok(io::stdout().write_all(text.as_bytes())?)
}

/// Sends a file to the cluster in one call, and prints the differences.
pub(super) async fn apply(
    client: &mut Client,
    sink: &Sink,
    arguments: ApplyArguments,
) -> Result<(), AdminError> {
    let ApplyArguments {
        file,
        dry_run,
        prune,
    } = arguments;
    let (path, bytes) = if file == Path::new("-") {
        (
            Path::new("<stdin>"),
            io::read_to_string(io::stdin()).map(String::into_bytes),
        )
    } else {
        (file.as_path(), std::fs::read(&file))
    };
    let bytes = bytes.map_err(AdminError::file("read", path))?;
    let (file, setup) = SetupFile::parse(&bytes).map_err(|it| invalid_setup(path, vec![it]))?;
    let request = ApplySetupRequest {
        setup: Some(setup),
        dry_run,
        prune: if prune { file.sections() } else { Vec::new() },
    };
    let response = call!(
        client,
        Effect::unless_dry_run(dry_run),
        "apply the file",
        apply_setup(request)
    )
    .map_err(|error| with_lines(error, path, &file))?;
    let differs = !response.differences.is_empty();
    let applied = Applied {
        changed: differs && !dry_run,
        dry_run,
        differences: response.differences,
        warnings: response.warnings,
    };
    let shown = sink.show(&applied);
    warn(&applied.warnings);
    // A closed pipe must not hide the drift.
    if differs && dry_run {
        Err(AdminError::Drift)
    } else {
        shown
    }
}

pub(super) fn warn(warnings: &[String]) {
    for warning in warnings {
        tell(&format!("libra: warning: {}", on_one_line(warning)));
    }
}

/// Adds the lines to the mistakes that the server has found. Returns other errors unchanged.
fn with_lines(error: AdminError, path: &Path, file: &SetupFile) -> AdminError {
    if let AdminError::Refused { status, .. } = &error
        && let Some(details) = status.get_details_bad_request()
        && !details.field_violations.is_empty()
    {
        let violations = details.field_violations.into_iter();
        let mistakes = violations.map(|it| file.locate(&it.field, it.description));
        return invalid_setup(path, mistakes.collect());
    }
    error
}

fn invalid_setup(path: &Path, mut mistakes: Vec<Malformed>) -> AdminError {
    mistakes.sort_by_key(|it| it.line);
    let describe = |Malformed { key, problem, line }| {
        let colon = if key.is_empty() { "" } else { ": " };
        on_one_line(&format!("{}:{line}: {key}{colon}{problem}", path.display()))
    };
    AdminError::InvalidSetup {
        mistakes: mistakes.into_iter().map(describe).collect(),
    }
}

/// Owners of tables write policies. Their text must not look like further lines of the output.
fn on_one_line(text: &str) -> String {
    if text.contains(char::is_control) {
        without_control_characters(text).replace('\n', "\\n")
    } else {
        text.to_owned()
    }
}

/// The result of `apply`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Applied {
    changed: bool,
    dry_run: bool,
    differences: Vec<SetupDifference>,
    warnings: Vec<String>,
}

impl Printable for Applied {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        if self.differences.is_empty() {
            return Page::default().line("nothing to change");
        }
        let lines: Vec<_> = self.differences.iter().map(describe_difference).collect();
        let number = lines.len() as u64;
        Page::default()
            .line(lines.join("\n"))
            .line(if self.dry_run {
                format!(
                    "{}; this dry run has changed nothing",
                    count(number, "difference")
                )
            } else {
                format!("{} applied", count(number, "change"))
            })
    }
}

/// One line, such as `~ pool etl: weight: 1 -> 2`.
fn describe_difference(difference: &SetupDifference) -> String {
    let SetupDifference {
        section,
        name,
        field,
        before,
        after,
        ..
    } = difference;
    let subject = match section.as_str() {
        "serverGroups" => "server group",
        "policies" => "policy",
        plural => plural.trim_end_matches('s'),
    };
    let (sign, value) = match difference.action() {
        SetupAction::Add => ('+', after.clone()),
        SetupAction::Remove => ('-', before.clone()),
        SetupAction::Change | SetupAction::Unspecified => {
            let values =
                [before, after].map(|it| if it.is_empty() { "(none)" } else { it.as_str() });
            ('~', values.join(" -> "))
        }
    };
    let mut line = format!("{sign} {subject} {name}");
    for part in [field, &value] {
        if !part.is_empty() {
            line.extend([": ", part]);
        }
    }
    on_one_line(&line)
}
