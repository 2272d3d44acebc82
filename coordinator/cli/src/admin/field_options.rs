//! An option for each field of a pool or a server group.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, StringValueParser};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use libra_proto::fields::{Field, FieldTable, Kind};

/// The fields of `M` that the command line sets. The server checks the values.
#[derive(Debug)]
pub(super) struct FieldOptions<M> {
    /// The values by the names of their fields, as the gRPC service takes them.
    pub(super) texts: BTreeMap<String, String>,
    table: PhantomData<M>,
}

impl<M: FieldTable> Args for FieldOptions<M> {
    fn augment_args(command: Command) -> Command {
        command.args(M::text_fields().map(option))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<M: FieldTable> FromArgMatches for FieldOptions<M> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let texts = M::text_fields().filter_map(|field| {
            let values: Vec<String> = matches.get_many(field.name)?.cloned().collect();
            let text = match (field.kind, values.join(",").as_str()) {
                (Kind::Limit { .. } | Kind::ByteLimit { .. }, "0") | (Kind::Delay, "never") => {
                    String::new()
                }
                (_, text) => text.to_owned(),
            };
            Some((field.name.to_owned(), text))
        });
        Ok(Self {
            texts: texts.collect(),
            table: PhantomData,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.texts.extend(Self::from_arg_matches(matches)?.texts);
        Ok(())
    }
}

/// Parses the value of `--config`.
pub(super) fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("allowed: KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn option<M: FieldTable>(field: &Field<M>) -> Arg {
    let usage = match field.kind {
        Kind::Limit { .. } => "0 = no limit".to_owned(),
        Kind::ByteLimit { .. } => "such as 10GiB; 0 = no limit".to_owned(),
        Kind::Delay => "or `never`".to_owned(),
        Kind::Names => "separated by commas".to_owned(),
        _ => format!("if new: {}", field.default_in_words()),
    };
    let option = Arg::new(field.name)
        .long(field.key())
        .help(format!("{} [{usage}]", field.help))
        // An unset variable in a script must not reset a field.
        .value_parser(NonEmptyStringValueParser::new());
    match field.kind {
        Kind::Flag => option
            .value_name("BOOL")
            .num_args(0..=1)
            .default_missing_value("true"),
        Kind::Choice(words) => option
            .value_name("WORD")
            .value_parser(PossibleValuesParser::new(words))
            .ignore_case(true),
        Kind::ByteLimit { .. } => option.value_name("SIZE"),
        Kind::ServerGroup => option.value_name("SERVER_GROUP"),
        Kind::Names => option
            .value_name("NAMES")
            .value_parser(StringValueParser::new())
            .action(ArgAction::Append),
        _ => option.value_name("NUMBER"),
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::{PoolRecord, ServerGroupSettings};
    use serde_json::{Value, json};

    use super::*;

    fn parse<M: FieldTable>(line: &str) -> Option<Value> {
        let command = FieldOptions::<M>::augment_args(Command::new("set"));
        let matches = command.try_get_matches_from(line.split(' ')).ok()?;
        Some(json!(
            FieldOptions::<M>::from_arg_matches(&matches).ok()?.texts
        ))
    }

    #[test]
    fn command_line_options_are_converted_to_field_value_strings() {
        let line = "set --min-share 0 --max-running 0 --preempt-after-seconds never --users a,b --users c --groups=";
        let expected = json!({"minShare": "0", "maxRunning": "", "preemptAfterSeconds": "", "users": "a,b,c", "groups": ""});
        assert_eq!(parse::<PoolRecord>(line), Some(expected));
        assert_eq!(
            parse::<ServerGroupSettings>("set --sharing per-user"),
            Some(json!({"sharing": "per-user"}))
        );
        assert_eq!(parse::<PoolRecord>("set --weight="), None);
    }
}
