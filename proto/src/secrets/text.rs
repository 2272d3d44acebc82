//! Finds secrets in any text: SQL, messages, URLs, command lines.
//!
//! A secret is the value after the name of a secret: `SET k=…`, `OPTIONS (k …)`, `k => …`, `"k": …`, `?k=…`; or the
//! password in a URL; or a JSON Web Token. If a text can be read in two ways, more is hidden rather than less.
//!
//! **Invariant:** the running time is linear in the length of the text.

use std::borrow::Cow;
use std::ops::Range;

use super::names::is_secret;
use crate::sql::{BEFORE_STATEMENTS, Kind, is_one_of, next_token};

/// The text that replaces a secret. Spark uses the same one.
pub const REDACTED: &str = "*********(redacted)";

const QUOTES: [char; 3] = ['\'', '"', '`'];
/// Maximum combined length of the user name and the password in a URL, in bytes.
const PASSWORD_BYTES: usize = 512;

/// Returns the text with its secrets replaced by [`REDACTED`].
pub fn redact(text: &str) -> Cow<'_, str> {
    let mut shown = String::new();
    let mut copied = 0;
    for secret in secrets_in(text) {
        shown.push_str(&text[copied..secret.start]);
        shown.push_str(REDACTED);
        copied = secret.end;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    shown.push_str(&text[copied..]);
    Cow::Owned(shown)
}

/// The place in the text where the name of a secret was found.
#[derive(Clone, Copy)]
struct NameContext {
    /// The name follows a `SET` at the start of a statement. Then the whole rest of the statement is the value.
    is_set: bool,
    /// The name is in the parentheses of OPTIONS, TBLPROPERTIES and the like, where the value needs no `=`.
    in_list: bool,
}

/// The byte ranges of the secrets in a text.
pub(super) fn secrets_in(text: &str) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    let mut before = 0..0;
    let mut list_ends = 0;
    let mut at = 0;
    while let Some(name) = next_name(text, at) {
        let word = &text[name.clone()];
        let rest = &text[name.end..];
        let in_list = name.start < list_ends;
        if !in_list && begins_list(word) && rest.trim_start().starts_with('(') {
            list_ends = name.end + list_length(rest);
        }
        let is_set = text[before.clone()].eq_ignore_ascii_case("set")
            && begins_statement(&text[..before.start]);
        let secret = if let Some(token) = jwt_in(word) {
            Some(name.start + token.start..name.start + token.end)
        } else if let Some(address) = rest.strip_prefix("://") {
            let from = name.end + "://".len();
            password_in(word, address).map(|it| from + it.start..from + it.end)
        } else if word.eq_ignore_ascii_case("thin") {
            oracle_password(rest).map(|it| name.end + it.start..name.end + it.end)
        } else if is_secret(word) || (is_parameter(text, &name) && is_key(word)) {
            value_of(text, &name, NameContext { is_set, in_list })
        } else if word.eq_ignore_ascii_case("bearer") {
            let value = rest.trim_start();
            let start = text.len() - value.len();
            Some(start..start + value.find(ends_value).unwrap_or(value.len()))
        } else {
            None
        };
        at = name.end;
        before = name;
        if let Some(secret) = secret.filter(|it| !it.is_empty()) {
            at = secret.end;
            secrets.push(secret);
        }
    }
    secrets
}

/// Finds the next name from byte `from` on. A name can contain dots, dashes and underscores.
fn next_name(text: &str, from: usize) -> Option<Range<usize>> {
    let start = from + text[from..].find(|c: char| c.is_alphanumeric() || c == '_')?;
    let is_in = |c: char| c.is_alphanumeric() || "_.-".contains(c);
    let length = text[start..].find(|c| !is_in(c));
    Some(start..length.map_or(text.len(), |length| start + length))
}

/// Finds a JSON Web Token in a name. Its header and its claims are JSON objects, which begin with `eyJ` in Base64.
fn jwt_in(word: &str) -> Option<Range<usize>> {
    const START: &str = "eyJ";
    let start = word.find(START)?;
    let has_claims = word[start..]
        .split('.')
        .skip(1)
        .any(|it| it.starts_with(START));
    has_claims.then(|| start..word.trim_end_matches('.').len())
}

/// Whether a statement can begin after this text.
fn begins_statement(text: &str) -> bool {
    let trimmed = text.trim_end();
    let starts_line = text[trimmed.len()..].contains('\n');
    let word = trimmed.rsplit(|c: char| !c.is_alphabetic()).next();
    let word = word.unwrap_or_default();
    starts_line
        || trimmed.is_empty()
        || trimmed.ends_with([';', ':', '(', '/', '\'', '"'])
        || is_one_of(word, &BEFORE_STATEMENTS)
}

fn begins_list(word: &str) -> bool {
    let ends_with = |end: &str| {
        let from = word.len().saturating_sub(end.len());
        word.get(from..)
            .is_some_and(|it| it.eq_ignore_ascii_case(end))
    };
    ends_with("options") || ends_with("properties") || word.eq_ignore_ascii_case("with")
}

/// The length of the list in parentheses at the beginning of the text; the length of the whole text if the parentheses
/// are not closed.
fn list_length(text: &str) -> usize {
    let (mut depth, mut at) = (0_usize, 0);
    while let Some(token) = next_token(text, at) {
        at = token.end;
        match &text[token.start..token.end] {
            "(" => depth += 1,
            ")" if depth <= 1 => return at,
            ")" => depth -= 1,
            _ => {}
        }
    }
    text.len()
}

/// Finds the password in `user:password@host`. In an HTTP URL such as `https://token@host`, the text before the `@`
/// can be a token, so it counts as a password.
fn password_in(scheme: &str, address: &str) -> Option<Range<usize>> {
    let address = &address[..address.floor_char_boundary(PASSWORD_BYTES)];
    let ends = |c: char| c.is_whitespace() || QUOTES.contains(&c);
    let host_ends = address.find(|c| ends(c) || "/?#".contains(c));
    let host = &address[..host_ends.unwrap_or(address.len())];
    let at = host.rfind('@').or_else(|| {
        // Some passwords contain a slash that is not escaped. Then `host` ends inside the password, and the text after
        // its colon is not a port.
        let (_, port) = host.split_once(':').filter(|_| !host.starts_with('['))?;
        let is_port = port.bytes().all(|byte| byte.is_ascii_digit());
        let end = address.find(ends).unwrap_or(address.len());
        address[..end].rfind('@').filter(|_| !is_port)
    })?;
    match address[..at].find(':') {
        Some(colon) => Some(colon + 1..at),
        // In `abfss://container@account`, the part before the `@` is no secret.
        None => scheme.starts_with("http").then_some(0..at),
    }
}

/// Finds the password in `jdbc:oracle:thin:user/password@host`. `rest` is the text after `thin`.
fn oracle_password(rest: &str) -> Option<Range<usize>> {
    let rest = &rest[..rest.floor_char_boundary(PASSWORD_BYTES)];
    let at = rest.strip_prefix(':')?.find(['@', ' ', '\n'])? + 1;
    let slash = rest[..at].find('/')?;
    rest[at..].starts_with('@').then_some(slash + 1..at)
}

/// Whether the name belongs to a parameter in a URL.
fn is_parameter(text: &str, name: &Range<usize>) -> bool {
    text[..name.start].ends_with(['?', '&', ';'])
}

/// Whether a URL parameter with this name is a secret, although a setting with the same name is not.
fn is_key(name: &str) -> bool {
    is_one_of(name, &["auth", "code", "key"])
}

fn ends_value(c: char) -> bool {
    c.is_whitespace() || "&;'\"`".contains(c)
}

/// Finds the value that belongs to the name of a secret; `None` if the text after the name is no secret value.
fn value_of(text: &str, name: &Range<usize>, context: NameContext) -> Option<Range<usize>> {
    let rest = unquoted(text, name);
    let assigned = rest.trim_start();
    let operator = ["=>", ":=", "==", "=", ":"]
        .into_iter()
        .find(|it| assigned.starts_with(it));
    let value = assigned[operator.map_or(0, str::len)..].trim_start();
    if value.starts_with(REDACTED) {
        return None;
    }
    let start = text.len() - value.len();
    let from_start = |it: Range<usize>| start + it.start..start + it.end;
    let is_setting =
        context.is_set && (text[name.clone()].contains('.') || !value.starts_with(QUOTES));
    if is_setting {
        return Some(start..start + statement_length(value));
    }
    if let Some(inside) = quoted(value) {
        return Some(from_start(inside));
    }
    if context.in_list {
        let ends = |c: char| c.is_whitespace() || ",)".contains(c);
        return Some(start..start + value.find(ends).unwrap_or(value.len()));
    }
    let length = value.find(ends_value).unwrap_or(value.len());
    let is_tight = !text[name.end..start].contains(char::is_whitespace);
    let is_value = match operator? {
        _ if is_parameter(text, name) || text[name.clone()].starts_with("spark.") => true,
        // After a colon, a word without digits is not a secret, but the type of a column, as in `token: STRING`.
        ":" => value[..length].contains(|c: char| c.is_ascii_digit()),
        _ => !is_column(&value[..length], is_tight),
    };
    is_value.then_some(start..start + length)
}

/// Returns the text after a name. If the name is in quotes, the closing quote is left out, with the backslashes before
/// it. There are backslashes if the whole text is inside another string.
fn unquoted<'a>(text: &'a str, name: &Range<usize>) -> &'a str {
    let rest = &text[name.end..];
    let quote = text[..name.start].chars().next_back();
    let after = quote.filter(|it| QUOTES.contains(it)).and_then(|quote| {
        let rest = rest.trim_start_matches('\\');
        rest.strip_prefix(quote)
    });
    after.unwrap_or(rest)
}

/// The range of the string at the beginning of the text, without its quotes. Several strings in a row count as one,
/// because Spark joins them. Then the range includes all quotes.
fn quoted(value: &str) -> Option<Range<usize>> {
    let escapes = value.len() - value.trim_start_matches('\\').len();
    if escapes > 0 {
        let start = escapes + 1;
        let quote = value.get(..start).filter(|it| it.ends_with(QUOTES))?;
        let length = value[start..].find(quote);
        return Some(start..length.map_or(value.len(), |length| start + length));
    }
    // A text in backticks is a name, not a string.
    let start = value.find(['\'', '"', '$'])? + 1;
    let (mut at, mut strings) = (0, Vec::new());
    while let Some(token) = next_token(value, at)
        && let Kind::Quoted { closed } = token.kind
        && !value[token.start..].starts_with('`')
    {
        at = token.end;
        strings.push(token.end - usize::from(closed));
    }
    match strings.as_slice() {
        [] => None,
        [end] => Some(start..start.max(*end)),
        // Adjacent strings may have different quotes, so the range includes all quotes.
        _ => Some(0..at),
    }
}

/// The length of the text up to the end of its first statement.
fn statement_length(text: &str) -> usize {
    let mut at = 0;
    while let Some(token) = next_token(text, at) {
        if token.kind == Kind::Semicolon {
            return text[..token.start].trim_end().len();
        }
        at = token.end;
    }
    text.trim_end().len()
}

/// Whether the value is a column, a parameter marker or an expression in SQL, and so no secret: `a.token = b.token`.
fn is_column(value: &str, is_tight: bool) -> bool {
    let name = value.trim_start_matches(':');
    let name = name.split(['(', ')', ',', '[']).next().unwrap_or_default();
    let is_name = !name.starts_with(|c: char| c.is_ascii_digit())
        && name
            .chars()
            .all(|c| c.is_alphanumeric() || "_.".contains(c));
    value == "?" || (is_name && (!is_tight || (value.contains(['.', ':']) && is_secret(name))))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// In each text, `X1` is a secret, and nothing else is.
    #[test]
    fn secrets_are_redacted_in_every_supported_syntax() {
        for text in [
            "SET spark.hadoop.fs.s3a.secret.key=X1",
            "set spark.x.password = X1 X1; SELECT 1",
            "SELECT 1; SET spark.x.password='X1;X1' ; SELECT 2",
            "SET `spark.x.password`=`X1`",
            "BEGIN SET spark.x.token=X1; SELECT 1; END",
            "BEGIN IF true THEN SET spark.x.token=X1; END IF; END",
            "-- why\nSET spark.x.password=X1",
            "SET fs.gs.auth.service.account.private.key=X1\nX1",
            "CREATE TABLE t USING jdbc OPTIONS (url 'jdbc:a://h/d', user 'ann', password 'X1')",
            "CREATE TABLE t USING jdbc OPTIONS (password X1, user ann)",
            "CREATE TABLE t USING jdbc OPTIONS (password = \"X1\" 'X1')",
            "CREATE TABLE t TBLPROPERTIES ('a' = 'b', 'x.secret.key' = 'X1', 'c' = 'd')",
            "ALTER TABLE t SET TBLPROPERTIES ('token'='X1')",
            "SELECT * FROM read(path => 'a', password => 'X1')",
            "SELECT * FROM t WHERE password = r'X1' AND a = 'b'",
            "UPDATE t SET token = 'X1', a = 'b'",
            "jdbc:postgresql://ann:X1@host:5432/db?ssl=true",
            "jdbc:postgresql://host/db?user=ann&password=X1&ssl=true",
            "jdbc:sqlserver://h:1433;user=a;password=X1;encrypt=true",
            "jdbc:oracle:thin:scott/X1@//h:1521/x",
            "https://a.blob.core.windows.net/c?sv=1&sig=X1&se=2",
            "https://a.example/b?key=X1",
            "https://X1@git.example/a",
            "s3a://AKIA:X1/X1@bucket/a",
            "sc://h:1/;token=X1;use_ssl=true",
            "{\"user\": \"ann\", \"password\": \"X1\", \"a\": 1}",
            r#"'{\"password\":\"X1\",\"a\":1}'"#,
            "--conf spark.x.password=X1 --conf a=b",
            "Authorization: Bearer X1",
            "the catalog has refused eyJX1.eyJX1.X1-_X1.",
            "sent lake%3AeyJX1.eyJX1.X1",
            "EXECUTE IMMEDIATE 'SET spark.x.password=X1'",
        ] {
            let shown = redact(text);
            assert!(
                shown.contains(REDACTED) && !shown.contains("X1"),
                "{text}\n{shown}"
            );
            assert_eq!(redact(&shown), shown, "{text}");
            for kept in [
                "ann", "SELECT 2", "'b'", "'d'", "ssl=true", "se=2", "a=b", "use_ssl",
            ] {
                assert_eq!(text.contains(kept), shown.contains(kept), "{text}\n{shown}");
            }
        }
    }

    #[test]
    fn a_text_without_secrets_stays_as_it_is() {
        for text in [
            "SELECT token, count(*) FROM t GROUP BY token",
            "SELECT * FROM a JOIN b ON a.token = b.token AND a.token=b.token",
            "SELECT * FROM t WHERE token = :token AND password = ?",
            "SELECT upper(access_token) AS token FROM t",
            "CREATE TABLE t (token STRING, v STRUCT<token: STRING>)",
            "SET spark.x.password",
            "SET spark.sql.shuffle.partitions=10",
            "UPDATE t SET a = b",
            "SELECT * FROM parquet.`abfss://container@account.dfs.core.windows.net/a`",
            "http://127.0.0.1:8080/a?b=c@d",
            "http://[::1]:8080/a@b",
            "",
            "größe",
        ] {
            assert!(
                matches!(redact(text), Cow::Borrowed(_)),
                "{text}\n{}",
                redact(text)
            );
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic_the_redactor(text in "(password|token|SET|OPTIONS|://|thin|[-a.:;=@/'\"`\\\\$()? \né1]){0,30}") {
            let _ = redact(&text);
        }
    }

    #[test]
    fn long_texts_are_redacted_in_less_than_quadratic_time() {
        for part in [
            "a://b:c/",
            "options (",
            "token=",
            "set a.password ",
            "token '",
            "a.token \\",
        ] {
            let text = part.repeat((1 << 18) / part.len());
            let begin = std::time::Instant::now();
            let _ = redact(&text);
            // With quadratic running time, this would take minutes.
            assert!(begin.elapsed().as_secs() < 20, "{part}");
        }
    }
}
