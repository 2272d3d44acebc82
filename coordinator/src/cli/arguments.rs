//! The command line, declared with clap.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use libra_cli::ClientCommand;
use libra_config::LoadOptions;

/// A highly available gateway to Spark: a cluster of coordinators in front of Spark Connect.
#[derive(Debug, Parser)]
#[command(name = "libra", version, arg_required_else_help = true)]
pub(super) struct Cli {
    #[command(subcommand)]
    pub(super) command: Command,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Runs a coordinator.
    Serve(ServeArguments),
    /// Runs real Spark and Libra on this machine, to try them out.
    #[command(disable_help_flag = true)]
    Dev {
        /// See `libra dev --help`.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        options: Vec<OsString>,
    },
    #[command(flatten)]
    Client(ClientCommand),
    /// Prints shell completions for this command.
    #[command(after_help = INSTALL_COMPLETIONS)]
    Completions(CompletionsArguments),
}

const INSTALL_COMPLETIONS: &str = "\
To install them for your user:
  bash  libra completions bash > ~/.local/share/bash-completion/completions/libra
  zsh   libra completions zsh > ~/.zfunc/_libra  # or another directory; it must be in $fpath
  fish  libra completions fish > ~/.config/fish/completions/libra.fish";

#[derive(Debug, Args)]
pub(super) struct CompletionsArguments {
    /// The shell.
    pub(super) shell: Shell,
}

/// A shell for which completions can be printed.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Shell {
    Bash,
    Zsh,
    Fish,
}

#[derive(Debug, Clone, Args)]
pub(super) struct ConfigArguments {
    /// The configuration file [default: ./application.yml, if it exists].
    #[arg(long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// Sets a key of the configuration; overrides the file and the environment.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(super) set: Vec<String>,
    /// For `libra dev`: like `--set`, but the file and the environment override it.
    #[arg(long = "default", hide = true)]
    defaults: Vec<String>,
    /// The format of log lines (`libra.log.format`).
    #[arg(long)]
    pub(super) log_format: Option<LogFormat>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum LogFormat {
    /// Plain text.
    Text,
    /// One JSON object per line.
    Json,
}

#[derive(Debug, Args)]
pub(super) struct ServeArguments {
    #[command(flatten)]
    pub(super) config: ConfigArguments,
    /// `libra serve` starts itself with this argument: the new process is the coordinator, the old one its watchdog.
    /// The name must stay: after an upgrade, a running watchdog of the old version starts the new program.
    #[arg(long, hide = true)]
    pub(super) has_watchdog: bool,
    /// Only checks the configuration: exit code 0 if it is valid, 2 if not.
    #[arg(long)]
    pub(super) check: bool,
    /// For `libra dev`: prints part of the configuration as JSON.
    #[arg(long, requires = "check", hide = true)]
    pub(super) print_dev_settings: bool,
}

impl ConfigArguments {
    /// The options of the configuration: these arguments, and the environment of the process.
    pub(super) fn load_options(self) -> LoadOptions {
        let mut set = self.set;
        if let Some(format) = self.log_format {
            let name = match format {
                LogFormat::Text => "text",
                LogFormat::Json => "json",
            };
            set.push(format!("libra.log.format={name}"));
        }
        let env = std::env::vars_os().map(|(name, value)| (lossy(&name), lossy(&value)));
        LoadOptions {
            config_path: self.config,
            set,
            defaults: self.defaults,
            env: env.collect(),
            directory: PathBuf::new(),
        }
    }
}

fn lossy(text: &std::ffi::OsStr) -> String {
    text.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_cli_definition_passes_the_clap_assertions() {
        Cli::command().debug_assert();
    }
}
