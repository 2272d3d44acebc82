//! Reads and writes the settings of Spark.
//!
//! PURE: no runtime, no clock, no process.

use std::fmt::Write as _;

use libra_config::quantity;

use crate::Conf;

/// The value of one of Spark's memory settings, in MiB. `None` if the value is invalid.
pub fn mebibytes(key: &str, value: &str) -> Option<u64> {
    Some(quantity(key, value)? >> 20)
}

/// The value of a memory setting, in MiB; `None` if it is not set. The error is a message for users.
pub(crate) fn size(conf: &Conf, key: &str) -> Result<Option<u64>, String> {
    let parse = |value: &String| {
        mebibytes(key, value)
            .ok_or_else(|| format!("{key} is `{value}`; allowed: a size such as 2g"))
    };
    conf.get(key).map(parse).transpose()
}

pub(crate) fn set(conf: &mut Conf, key: &str, value: &str) {
    conf.insert(key.to_owned(), value.to_owned());
}

/// Reads a file such as `spark-defaults.conf`; `None` if it has escapes or continued lines.
pub(crate) fn parse(text: &str) -> Option<Conf> {
    let lines = text
        .lines()
        .map(str::trim)
        .filter(|it| it.starts_with("spark."));
    let settings = lines.map(|line| {
        let (key, rest) = line.split_at(line.find(['=', ':', ' ', '\t']).unwrap_or(line.len()));
        let value = rest.trim().strip_prefix(['=', ':']).unwrap_or(rest);
        (!line.contains('\\')).then(|| (key.to_owned(), value.trim().to_owned()))
    });
    settings.collect()
}

/// Contents of a settings file for spark-submit, in the format of `java.util.Properties`.
pub(crate) fn properties(conf: &Conf) -> String {
    let mut text = String::new();
    for (key, value) in conf {
        let _ = writeln!(text, "{}={}", escaped(key, true), escaped(value, false));
    }
    text
}

fn escaped(text: &str, is_key: bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            '\\' => escaped.push_str("\\\\"),
            ' ' if is_key || at == 0 => escaped.push_str("\\ "),
            ':' | '=' | '#' | '!' if is_key => {
                escaped.push('\\');
                escaped.push(c);
            }
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spark_defaults_are_parsed_with_any_valid_separator() {
        let conf = parse("# spark.x 1\nspark.a  -Db=c d\n spark.b = e:f\nspark.c:1").unwrap();
        assert_eq!(
            properties(&conf),
            "spark.a=-Db=c d\nspark.b=e:f\nspark.c=1\n"
        );
        assert_eq!(parse("spark.a b,\\\n  c"), None);
    }

    #[test]
    fn special_characters_are_escaped_in_the_properties_file() {
        let conf = Conf::from([
            ("spark.a".to_owned(), " b=c:d\\e\nf ü".to_owned()),
            ("spark.odd key=".to_owned(), String::new()),
        ]);
        let text = "spark.a=\\ b=c:d\\\\e\\nf ü\nspark.odd\\ key\\==\n";
        assert_eq!(properties(&conf), text);
    }
}
