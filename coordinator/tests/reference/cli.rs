//! `deploy/docs/cli.md`, from the definitions for clap.

use clap::{Arg, Command};

use super::{check_page, sentence, table};

#[test]
fn the_cli_reference_has_every_command_and_option() {
    let mut root = libra_coordinator::cli::command();
    root.build();
    let overview = subcommands(&root).map(|command| {
        let name = command.get_name();
        let about = command.get_about().unwrap().to_string();
        [format!("[`{name}`](#libra-{name})"), sentence(&about)]
    });
    let mut text = table(["Command", "Description"], overview);
    for command in subcommands(&root) {
        text += &section(command, &root, 2);
    }
    check_page("deploy/docs/cli.md", &[("commands", text)]);
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    let all = command.get_subcommands();
    all.filter(|it| !it.is_hide_set() && it.get_name() != "help")
}

/// Describes a command and its subcommands. `level` is the depth of the Markdown heading.
fn section(command: &Command, parent: &Command, level: usize) -> String {
    let name = command.get_bin_name().unwrap();
    let mut text = format!("\n{} {name}\n\n", "#".repeat(level));
    if name == "libra dev" {
        return text + &block(libra_dev::HELP);
    }
    let about = command.get_long_about().or(command.get_about()).unwrap();
    text += &format!("{}\n\n", sentence(&about.to_string()));
    text += &block(&command.clone().render_usage().to_string());

    // A global option is listed once, at the command that declares it.
    let is_inherited = |arg: &Arg| {
        let mut of_parent = parent.get_arguments();
        arg.is_global_set() && of_parent.any(|it| it.get_id() == arg.get_id())
    };
    let arguments = command.get_arguments();
    let own =
        arguments.filter(|it| !it.is_hide_set() && it.get_id() != "help" && !is_inherited(it));
    let rows: Vec<_> = own.map(|arg| [syntax(arg), description(arg)]).collect();
    if !rows.is_empty() {
        text += &format!("\n{}", table(["Argument", "Description"], rows));
    }
    if let Some(notes) = command.get_after_long_help().or(command.get_after_help()) {
        text += &format!("\n{}", block(&notes.to_string()));
    }
    for subcommand in subcommands(command) {
        text += &section(subcommand, command, level + 1);
    }
    text
}

fn block(text: &str) -> String {
    format!("```text\n{}\n```\n", text.trim_end())
}

fn syntax(arg: &Arg) -> String {
    let short = arg.get_short().map(|letter| format!("`-{letter}`"));
    let aliases = arg.get_visible_aliases().unwrap_or_default();
    let aliases = aliases.iter().map(|alias| format!("`--{alias}`"));
    let forms = short.into_iter().chain([format!("`{arg}`")]).chain(aliases);
    forms.collect::<Vec<_>>().join(", ")
}

fn description(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let mut text = sentence(&help.unwrap().to_string());
    if !arg.get_action().takes_values() {
        return text;
    }
    let values = arg.get_possible_values();
    let values = values.iter().filter(|it| !it.is_hide_set());
    let values = values.map(|value| match value.get_help() {
        Some(help) => format!("`{}` ({help})", value.get_name()),
        None => format!("`{}`", value.get_name()),
    });
    let quoted = |value: &std::ffi::OsStr| format!("`{}`", value.display());
    let defaults = arg.get_default_values().iter().map(|it| quoted(it));
    let facts: [(_, Vec<_>); 3] = [
        ("Values", values.collect()),
        ("Default", defaults.collect()),
        ("Variable", arg.get_env().map(quoted).into_iter().collect()),
    ];
    for (label, items) in facts.iter().filter(|(_, items)| !items.is_empty()) {
        text += &format!(" {label}: {}.", items.join(", "));
    }
    text
}
