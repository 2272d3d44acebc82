//! What Libra does with the settings of Kyuubi, HiveServer2, Spark's Thrift Server and Livy. `gateway_keys.txt` has the rules.
//!
//! **Invariant:** a key in the name space of a gateway is obeyed, known to be harmless, or refused by name.

use std::sync::LazyLock;

use libra_proto::sql::{Kind, is_one_of, next_token};
use libra_service::ServiceError;

/// Clients put these before a key, to say where Hive or Spark should keep it.
const SCOPES: [&str; 8] = [
    "set:",
    "hiveconf:",
    "hivevar:",
    "metaconf:",
    "system:",
    "env:",
    "spark:",
    "sparkconf:",
];
/// Kyuubi's engines, Livy's drivers and Hive's client in Spark also read their keys behind these prefixes.
const WRAPPERS: [&str; 3] = ["spark.hadoop.", "spark.__livy__.", "spark."];
const WRAPPED: [&str; 3] = ["hive.server2.", "kyuubi.", "livy."];
const UNKNOWN: &str =
    "none; Libra does not know this key and cannot safely ignore it, so remove it";
/// Suffixes of the keys that make a Spark application log in to Hadoop as another user.
const LOGIN_KEYS: [&str; 6] = [
    ".kerberos.keytab",
    ".kerberos.principal",
    ".yarn.keytab",
    ".yarn.principal",
    ".HADOOP_PROXY_USER",
    ".HADOOP_USER_NAME",
];

/// What a setting means to Libra.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// The user as whom the session runs.
    User,
    Pool,
    Tags,
    Description,
    /// The time limit of each statement.
    Timeout,
    /// It has no effect, and that is harmless.
    Ignored,
    /// It is a setting of Spark, or a variable.
    Spark,
}

struct Rule {
    key: &'static str,
    value: Option<&'static str>,
    /// The error says what is allowed.
    meaning: Result<Meaning, &'static str>,
}

impl Rule {
    fn matches(&self, key: &str, value: &str) -> bool {
        let has_key = match self.key.strip_suffix('*') {
            Some(prefix) if self.meaning == Err(UNKNOWN) => without_prefix(key, prefix).is_some(),
            Some(prefix) => key.starts_with(prefix),
            None if self.meaning == Err(UNKNOWN) => key.eq_ignore_ascii_case(self.key),
            None => key == self.key,
        };
        has_key
            && self
                .value
                .is_none_or(|it| it.eq_ignore_ascii_case(value.trim()))
    }
}

static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let (mut rules, mut meaning) = (Vec::new(), Err(UNKNOWN));
    let lines = include_str!("gateway_keys.txt").lines();
    for line in lines.filter(|it| !it.is_empty() && !it.starts_with('#')) {
        meaning = match line {
            "[user]" => Ok(Meaning::User),
            "[pool]" => Ok(Meaning::Pool),
            "[tags]" => Ok(Meaning::Tags),
            "[description]" => Ok(Meaning::Description),
            "[timeout]" => Ok(Meaning::Timeout),
            "[ignored]" => Ok(Meaning::Ignored),
            _ if line.starts_with('[') => Err(line.strip_prefix("[refused] ").unwrap_or(UNKNOWN)),
            _ => {
                let (key, value) = line
                    .split_once('=')
                    .map_or((line, None), |(key, value)| (key, Some(value)));
                rules.push(Rule {
                    key,
                    value,
                    meaning,
                });
                meaning
            }
        };
    }
    rules
});

fn without_prefix<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    let (start, rest) = key.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}

/// The key without the prefixes under which a gateway would find it too.
pub fn plain_key(key: &str) -> &str {
    let mut key = key.trim();
    while let Some(rest) = SCOPES.iter().find_map(|it| without_prefix(key, it)) {
        key = rest.trim_start();
    }
    let mut unwrapped = WRAPPERS.iter().filter_map(|it| without_prefix(key, it));
    unwrapped
        .find(|rest| WRAPPED.iter().any(|it| without_prefix(rest, it).is_some()))
        .unwrap_or(key)
}

/// What a setting means.
///
/// # Errors
/// When the setting is refused. The error names it.
pub fn meaning(key: &str, value: &str) -> Result<Meaning, ServiceError> {
    let plain = plain_key(key);
    let rule = RULES.iter().find(|it| it.matches(plain, value));
    let meaning = rule.map_or(Ok(Meaning::Spark), |it| it.meaning);
    meaning.map_err(|allowed| ServiceError::invalid(plain, value, allowed))
}

/// As [`meaning`], when a session opens. A session has no Spark application that could log in to Hadoop as somebody else.
///
/// # Errors
/// When the setting is refused. The error names it.
pub fn meaning_at_open(key: &str, value: &str) -> Result<Meaning, ServiceError> {
    let plain = plain_key(key);
    if plain.starts_with("spark.")
        && !plain.starts_with("spark.sql.")
        && LOGIN_KEYS.iter().any(|it| plain.ends_with(it))
    {
        let allowed = "none; a session may not change its Hadoop user, so remove this key";
        return Err(ServiceError::invalid(plain, value, allowed));
    }
    meaning(key, value)
}

/// Checks a setting that names a user where the user is already decided.
///
/// # Errors
/// When it names another user than `user`.
pub fn check_same_user(key: &str, value: &str, user: &str) -> Result<(), ServiceError> {
    if value.trim().eq_ignore_ascii_case(user) {
        return Ok(());
    }
    let allowed = format!("only `{user}`; the user cannot change after the session opens");
    Err(ServiceError::invalid(plain_key(key), value, allowed))
}

/// The first token of a text that is no comment, and the text from there on.
fn first_token(sql: &str) -> Option<(&str, &str)> {
    let mut token = next_token(sql, 0)?;
    while matches!(token.kind, Kind::Comment { .. }) {
        token = next_token(sql, token.end)?;
    }
    Some((&sql[token.start..token.end], &sql[token.start..]))
}

/// The text after SET or RESET, if the statement is about settings. `None` for `SET VARIABLE`, which can run a query.
fn after_command<'a>(sql: &'a str, commands: &[&str]) -> Option<&'a str> {
    let (command, text) = first_token(sql).filter(|it| is_one_of(it.0, commands))?;
    let (next, rest) = first_token(&text[command.len()..]).unwrap_or_default();
    let is_key = rest[next.len()..].trim_start().starts_with(['.', '=']);
    (is_key || !is_one_of(next, &["VAR", "VARIABLE"])).then_some(rest)
}

/// Whether the statement only shows, sets or resets settings.
pub fn is_about_settings(sql: &str) -> bool {
    after_command(sql, &["SET", "RESET"]).is_some()
}

/// The key and the value of `SET key = value`; `None` for all other statements.
pub fn setting_of(sql: &str) -> Option<(&str, &str)> {
    let (key, value) = after_command(sql, &["SET"])?.split_once('=')?;
    let value = value.trim_end_matches(|it: char| it == ';' || it.is_whitespace());
    Some((key.trim().trim_matches('`'), value.trim().trim_matches('`')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gateway_keys_are_checked_regardless_of_prefix_and_case() {
        for key in [
            "kyuubi.operation.plan.only.mode",
            "set:hiveconf:kyuubi.operation.plan.only.mode",
            "set:system:spark.kyuubi.operation.plan.only.mode",
            " hivevar:kyuubi.operation.plan.only.mode ",
        ] {
            let error = meaning(key, "analyze").unwrap_err();
            assert!(
                error.message.contains("plan.only.mode") && error.message.contains("dry run"),
                "{error}"
            );
            assert_eq!(meaning(key, "NONE").unwrap(), Meaning::Ignored);
        }
        for key in [
            "kyuubi.new",
            "Hive.Server2.Proxy.User",
            "Spark.Kyuubi.session.proxy.user",
            "set:hiveconf:DOAS",
            "proxyuser",
            "spark.__livy__.livy.rsc.proxy_user",
            "X-Libra-User",
            "libra.user",
            "spark.livy.x",
            "use:role",
        ] {
            assert!(
                meaning(key, "1")
                    .unwrap_err()
                    .message
                    .contains("does not know"),
                "{key}"
            );
        }
        for key in [
            "spark.sql.ansi.enabled",
            "spark.libra.resultCache.enabled",
            "hive.exec.dynamic.partition",
            "größe",
        ] {
            assert_eq!(meaning_at_open(key, "1").unwrap(), Meaning::Spark);
        }
        assert!(meaning_at_open("spark.yarn.appMasterEnv.HADOOP_USER_NAME", "etl").is_err());
    }

    #[test]
    fn a_set_statement_is_parsed_despite_comments() {
        for sql in ["SET a.b=c", "-- x=y\nset /* = */ `a.b` = `c` ;"] {
            assert_eq!(setting_of(sql), Some(("a.b", "c")), "{sql}");
        }
        for sql in [
            "SET a.b",
            "SET",
            "SET VAR a = 1",
            "RESET a=b",
            "SELECT 'SET a=b'",
            "",
        ] {
            assert_eq!(setting_of(sql), None, "{sql}");
        }
        assert!(
            is_about_settings("/* a */ RESET") && !is_about_settings("SET VARIABLE a = (FROM t)")
        );
    }
}
