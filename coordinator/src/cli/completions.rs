//! `libra completions`: writes shell completions for all commands.

use std::io::{self, Write as _};

use clap::{Arg, Command, CommandFactory as _};
use clap_complete::{Shell as Target, generate};
use libra_cli::{EXIT_FAILED, Failure};

use super::arguments::{Cli, Shell};

pub(super) fn completions(shell: Shell) -> Result<(), Failure> {
    io::stdout()
        .write_all(&script(shell))
        .map_err(|e| Failure::new(EXIT_FAILED, &e))
}

fn script(shell: Shell) -> Vec<u8> {
    let target = match shell {
        Shell::Bash => Target::Bash,
        Shell::Zsh => Target::Zsh,
        Shell::Fish => Target::Fish,
    };
    let mut script = Vec::new();
    let mut command = Cli::command();
    generate(target, &mut command, "libra", &mut script);
    match shell {
        Shell::Fish => script.extend(fish_third_level(&command).into_bytes()),
        Shell::Bash | Shell::Zsh => {}
    }
    script
}

/// Returns lines that complete the options of commands on the third level, such as `libra admin nodes add --promote`.
/// The generator of clap_complete for fish omits these options.
fn fish_third_level(root: &Command) -> String {
    let mut lines = String::new();
    for first in root.get_subcommands() {
        for second in first.get_subcommands() {
            for third in second.get_subcommands() {
                let names = [first, second, third].map(Command::get_name);
                let options = third.get_arguments();
                lines.extend(options.filter_map(|it| fish_option(names, it)));
            }
        }
    }
    lines
}

fn fish_option([first, second, third]: [&str; 3], option: &Arg) -> Option<String> {
    let long = option.get_long()?;
    let help = option.get_help().map(ToString::to_string);
    let help = help
        .unwrap_or_default()
        .replace('\\', "\\\\")
        .replace('\'', "\\'")
        .replace('\n', " ");
    let values = option.get_possible_values();
    let values: Vec<_> = values.iter().map(|it| it.get_name().to_owned()).collect();
    let takes = match (option.get_action().takes_values(), values.is_empty()) {
        (false, _) => String::new(),
        (true, true) => " -r".to_owned(),
        (true, false) => format!(" -r -f -a '{}'", values.join(" ")),
    };
    Some(format!(
        "complete -c libra -n \"__fish_libra_using_subcommand {first}; and \
         __fish_seen_subcommand_from {second}; and __fish_seen_subcommand_from {third}\" \
         -l {long} -d '{help}'{takes}\n"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_completions_include_commands_and_options() {
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let script = String::from_utf8(script(shell)).unwrap();
            for word in [
                "serve",
                "sql",
                "admin",
                "transfer",
                "rebalance",
                "running-longer-than",
            ] {
                assert!(script.contains(word), "{shell:?}: {word}");
            }
        }
    }
}
