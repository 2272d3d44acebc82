//! The secrets of one statement. Spark repeats their values in errors and in names of columns, without the names that
//! mark them as secret. So they are collected from the text and the parameters first.
//!
//! **Invariant:** the running time is linear in the size of the statement.

use std::collections::HashSet;

use prost::bytes::Bytes;
use serde_json::Value;

use super::names::is_secret;
use super::text::{REDACTED, redact, secrets_in};
use crate::registry::{ErrorCause, QueryContext, StatementError};
use crate::spark::{DataType, data_type};
use crate::sql::{Kind, next_token};

/// The secrets of a statement, split into words and punctuation, because Spark quotes and escapes them in several ways.
#[derive(Debug, Default)]
pub(super) struct StatementSecrets {
    words: HashSet<String>,
    signs: HashSet<char>,
    /// The text refers to a secret setting, as in `${my.token}`. Only Spark knows its value.
    has_unknown: bool,
}

impl StatementSecrets {
    /// Collects the secrets in `code`, and returns it redacted. Like the other methods, returns `None` if there are
    /// none.
    pub(super) fn hide_in_code(&mut self, code: &str) -> Option<String> {
        let mut references = code.split("${").skip(1).filter_map(|it| it.split_once('}'));
        self.has_unknown = references.any(|(name, _)| is_secret(name));
        self.hide_in_text(code)
    }

    /// `parameters` is a JSON list or object. The whole value of a parameter is secret if it has the name of a secret, or
    /// if its marker follows such a name, as in `password = ?`.
    pub(super) fn hide_in_parameters(&mut self, parameters: &str, code: &str) -> Option<String> {
        let Ok(given) = serde_json::from_str::<Value>(parameters) else {
            return self.hide_in_text(parameters);
        };
        let (positions, names) = secret_markers(code);
        let mut shown = given.clone();
        match &mut shown {
            Value::Array(values) => {
                for (position, value) in values.iter_mut().enumerate() {
                    self.hide_in_value(value, positions.contains(&position));
                }
            }
            Value::Object(values) => {
                for (name, value) in values {
                    self.hide_in_value(value, is_secret(name) || names.contains(name.as_str()));
                }
            }
            _ => {}
        }
        (shown != given).then(|| shown.to_string())
    }

    /// Redacts a text from Spark.
    pub(super) fn hide_in_message(&self, text: &str) -> String {
        self.without_words(&redact(text))
    }

    pub(super) fn hide_in_error(&self, error: &StatementError) -> Option<StatementError> {
        let hidden = |text: &String| self.hide_in_message(text);
        let cause = |cause: &ErrorCause| ErrorCause {
            r#type: cause.r#type.clone(),
            message: hidden(&cause.message),
        };
        let context = |context: &QueryContext| QueryContext {
            fragment: hidden(&context.fragment),
            summary: hidden(&context.summary),
            ..context.clone()
        };
        let parameters = error.message_parameters.iter();
        let parameters = parameters.map(|(name, value)| (name.clone(), hidden(value)));
        let shown = StatementError {
            message: hidden(&error.message),
            query_context: error.query_context.iter().map(context).collect(),
            message_parameters: parameters.collect(),
            causes: error.causes.iter().map(cause).collect(),
            ..error.clone()
        };
        (shown != *error).then_some(shown)
    }

    /// `schema` is an encoded [`DataType`].
    pub(super) fn hide_in_schema(&self, schema: &[u8]) -> Option<Bytes> {
        let mut schema = Bytes::copy_from_slice(schema);
        self.hide_in_type(&mut schema, DataType::MAX_NESTING_LEVELS + 1)
            .then_some(schema)
    }

    fn hide_in_text(&mut self, text: &str) -> Option<String> {
        let secrets = secrets_in(text);
        for secret in &secrets {
            self.add(&text[secret.clone()]);
        }
        (!secrets.is_empty()).then(|| redact(text).into_owned())
    }

    fn hide_in_value(&mut self, value: &mut Value, is_secret: bool) {
        // A parameter with an explicit type is a JSON object.
        let plain = match &mut *value {
            Value::Object(typed) => typed.get_mut("value"),
            plain => Some(plain),
        };
        match plain {
            Some(Value::String(text)) if is_secret => self.add(text),
            Some(Value::Number(number)) if is_secret => self.add(&number.to_string()),
            Some(Value::String(text)) => {
                if let Some(shown) = self.hide_in_text(text) {
                    *text = shown;
                }
            }
            _ => {}
        }
        if is_secret {
            *value = REDACTED.into();
        }
    }

    fn add(&mut self, secret: &str) {
        // Statements from the history are already redacted, and the marker is not a secret.
        if secret == REDACTED {
            return;
        }
        self.words.extend(words_of(secret).map(str::to_owned));
        let signs = secret
            .chars()
            .filter(|it| !is_in_word(*it) && !it.is_whitespace());
        self.signs.extend(signs);
    }

    /// Replaces each word of a secret, together with adjacent punctuation that occurs in a secret.
    fn without_words(&self, text: &str) -> String {
        if self.words.is_empty() {
            return text.to_owned();
        }
        let is_separator = |it: char| !is_in_word(it) && !self.signs.contains(&it);
        let mut shown = String::new();
        for piece in text.split_inclusive(is_separator) {
            let run = piece.strip_suffix(is_separator).unwrap_or(piece);
            let has_secret = words_of(run).any(|it| self.words.contains(it));
            shown.push_str(if has_secret { REDACTED } else { run });
            shown.push_str(&piece[run.len()..]);
        }
        shown
    }

    /// Redacts the field names in a type, and returns whether any was replaced. Stops after `levels_left` levels,
    /// because no result is nested more deeply.
    fn hide_in_type(&self, encoded: &mut Bytes, levels_left: usize) -> bool {
        let hide_in =
            |inner: &mut Bytes| levels_left > 0 && self.hide_in_type(inner, levels_left - 1);
        let (mut decoded, mut has_changed) = (DataType::nested(encoded), false);
        match &mut decoded.kind {
            Some(data_type::Kind::Struct(row)) => {
                for field in &mut row.fields {
                    has_changed |= hide_in(&mut field.data_type);
                    if self.may_be_in_name(&field.name) {
                        (field.name, field.metadata) = (REDACTED.to_owned(), None);
                        has_changed = true;
                    }
                }
            }
            Some(data_type::Kind::Array(array)) => has_changed = hide_in(&mut array.element_type),
            Some(data_type::Kind::Map(map)) => {
                has_changed = hide_in(&mut map.key_type) | hide_in(&mut map.value_type);
            }
            _ => {}
        }
        if has_changed {
            *encoded = decoded.to_nested();
        }
        has_changed
    }

    /// Whether a column name may reveal a secret. Spark names a column after its expression, which can show a secret in
    /// any form, even in hexadecimal. So a statement with secrets keeps only one-word names.
    fn may_be_in_name(&self, name: &str) -> bool {
        if self.words.is_empty() && self.signs.is_empty() {
            return self.has_unknown || !secrets_in(name).is_empty();
        }
        self.has_unknown || !name.chars().all(is_in_word) || self.words.contains(name)
    }
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn words_of(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it| !is_in_word(it)).filter(|it| !it.is_empty())
}

/// The positions of the markers `?`, and the names of the markers `:name`, that follow the name of a secret.
fn secret_markers(code: &str) -> (HashSet<usize>, HashSet<&str>) {
    let (mut positions, mut names) = (HashSet::new(), HashSet::new());
    let (mut at, mut position, mut before) = (0, 0, "");
    while let Some(token) = next_token(code, at) {
        at = token.end;
        let text = &code[token.start..token.end];
        if ["=", ">", ":"].contains(&text) || matches!(token.kind, Kind::Comment { .. }) {
            continue;
        }
        if text == "?" {
            positions.extend(is_secret(before).then_some(position));
            position += 1;
        } else if code[..token.start].ends_with(':') && is_secret(before) {
            names.insert(text);
        }
        before = text;
    }
    (positions, names)
}
