//! The settings of pools and server groups, with one table of fields for each.
//!
//! REST and its OpenAPI document, gRPC, the command line, the console, configuration files and the registry all read
//! these tables. They exchange the value of a field as JSON, in the form that the REST API has.

mod kind;
mod pool;
mod schema;
mod server_group;

pub use kind::Kind;
pub use schema::request_schema;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// A setting of the message `M`.
#[derive(Debug)]
pub struct Field<M> {
    /// The name in JSON, XML and gRPC, such as `minShare`.
    pub name: &'static str,
    /// The name for people.
    pub label: &'static str,
    /// The meaning, for `--help`, the console and the OpenAPI document.
    pub help: &'static str,
    pub kind: Kind,
    pub if_missing: IfMissing,
    /// Reads the value. Null = no limit, or never.
    pub get: fn(&M) -> Value,
    /// Stores a value without a check.
    pub set: fn(&mut M, Value),
}

/// What a `PUT` does if its body lacks the field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfMissing {
    Refuse,
    /// The field gets its default, as it does for `null` in a `PATCH`.
    Reset,
    /// The value stays, so that a client which does not know the field cannot change it by accident.
    Keep,
}

/// A message whose settings a table describes.
pub trait FieldTable: Default + 'static {
    /// The settings, in the order in which users see them.
    const FIELDS: &'static [Field<Self>];

    /// The same object with the default of each setting.
    fn with_defaults(&self) -> Self;

    /// Finds a field by its name in JSON.
    fn field(name: &str) -> Option<&'static Field<Self>> {
        Self::FIELDS.iter().find(|field| field.name == name)
    }

    /// The names of all fields in JSON.
    fn field_names() -> Vec<&'static str> {
        Self::FIELDS.iter().map(|field| field.name).collect()
    }

    /// The fields whose value is one line of text: all but the Spark settings.
    fn text_fields() -> impl Iterator<Item = &'static Field<Self>> {
        Self::FIELDS
            .iter()
            .filter(|it| it.kind != Kind::SparkConfig)
    }

    /// Name and value of each field.
    fn values(&self) -> impl Iterator<Item = (&'static str, Value)> {
        Self::FIELDS.iter().map(|it| (it.name, (it.get)(self)))
    }
}

impl<M: FieldTable> Field<M> {
    /// The name on the command line and in `application.yml`, such as `min-share`.
    pub fn key(&self) -> String {
        let mut key = String::new();
        for letter in self.name.chars() {
            if letter.is_ascii_uppercase() {
                key.push('-');
            }
            key.push(letter.to_ascii_lowercase());
        }
        key
    }

    /// The value as a user would type it.
    pub fn text(&self, message: &M) -> String {
        text_of(&(self.get)(message))
    }

    /// The default, for help texts.
    pub fn default_in_words(&self) -> String {
        match self.kind.without_value() {
            Some(words) => words.to_owned(),
            None if self.kind == Kind::SparkConfig => "none".to_owned(),
            None => self.text(&M::default().with_defaults()),
        }
    }

    /// Stores the value that a configuration file has.
    ///
    /// # Errors
    /// Says what is allowed.
    pub fn set_text(&self, message: &mut M, text: &str) -> Result<(), String> {
        let value = self.kind.parse(text);
        if text.is_empty() || !self.kind.allows(&value) {
            return Err(self.kind.allowed());
        }
        (self.set)(message, value);
        Ok(())
    }

    /// Copies the value to another message.
    pub fn copy(&self, from: &M, to: &mut M) {
        (self.set)(to, (self.get)(from));
    }
}

/// A value as a user would type it. Null is the empty text.
pub fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join(", "),
        Value::Object(settings) => {
            let line = |(key, value)| format!("{key}={}", text_of(value));
            settings.iter().map(line).collect::<Vec<_>>().join("\n")
        }
        other => other.to_string().trim_end_matches(".0").to_owned(),
    }
}

/// Converts a checked value to the type of its field. Null gives 0 or `None`.
fn typed<T: DeserializeOwned + Default>(value: Value) -> T {
    serde_json::from_value(value).unwrap_or_default()
}

#[cfg(test)]
mod tests;
