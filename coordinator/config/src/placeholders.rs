//! Replaces the placeholders `${NAME}` and `${NAME:default}` in values, as Spring does.
//!
//! `NAME` is an environment variable, or the key of another value. Names, defaults and replaced values can contain
//! placeholders too. `\${` is a literal `${`, and `\:` is a colon that belongs to the name.
//!
//! PURE: callers pass the environment in.

use std::collections::BTreeMap;

use super::parse::normalized;
use super::yaml::Value;

const PREFIX: &str = "${";
/// Maximum depth of placeholders within placeholders.
const MAX_DEPTH: usize = 16;
/// Maximum number of placeholders that are replaced for one value.
const MAX_REPLACED: usize = 10_000;
/// Maximum length of a value after replacement, in bytes.
const MAX_BYTES: usize = 1 << 20;
/// Placeholders that Spark replaces itself start with these texts, such as `${env:HOME}`.
const SPARK_PREFIXES: [&str; 3] = ["env:", "system:", "spark."];

/// All values that placeholders can name.
#[derive(Debug, Default)]
pub(super) struct Placeholders {
    variables: BTreeMap<String, String>,
    /// Values of `--set`, by normalized path. They take precedence over environment variables.
    set: BTreeMap<String, String>,
    /// Values of the file, by normalized path.
    file: BTreeMap<String, String>,
}

/// The state while the placeholders in one value are replaced.
struct Replacement {
    /// Whether the value is for Spark, which replaces some placeholders itself.
    for_spark: bool,
    replaced: usize,
}

impl Placeholders {
    pub(super) fn new(env: &[(String, String)]) -> Self {
        Self {
            variables: env.iter().cloned().collect(),
            ..Self::default()
        }
    }

    /// Adds a value of `--set`.
    pub(super) fn add_set_value(&mut self, path: &str, text: &str) {
        self.set.insert(normalized(path.trim()), text.to_owned());
    }

    /// Adds a value from the configuration file, so that placeholders can name its key.
    pub(super) fn add_file_value(&mut self, path: &str, value: &Value) {
        if let Value::Text(text) = value {
            self.file.insert(normalized(path), text.clone());
        }
    }

    /// Replaces all placeholders in a value. Returns `None` if nothing changed. Returns an error if a placeholder has
    /// neither a value nor a default. The message never contains the value of a variable.
    pub(super) fn resolve(&self, path: &str, value: &Value) -> Result<Option<Value>, String> {
        let below = format!("{path}.");
        let for_spark = ["spark.config.", "spark.launch.config."];
        let for_spark = for_spark.iter().any(|it| below.starts_with(it));
        let mut replacement = Replacement {
            for_spark,
            replaced: 0,
        };
        let mut text = |text: &String| self.text(text, &mut replacement, 0);
        let resolved = match value {
            Value::Text(it) => Value::Text(text(it)?),
            Value::List(items) => Value::List(items.iter().map(text).collect::<Result<_, _>>()?),
            Value::Nothing | Value::EmptyMap => return Ok(None),
        };
        Ok(Some(resolved).filter(|resolved| resolved != value))
    }

    fn text(
        &self,
        text: &str,
        replacement: &mut Replacement,
        depth: usize,
    ) -> Result<String, String> {
        let mut resolved = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find(PREFIX) {
            let (before, inside) = (&rest[..start], &rest[start + PREFIX.len()..]);
            let end = end_of(inside);
            if let Some(before) = before.strip_suffix('\\').filter(|_| end.is_some()) {
                resolved.push_str(before);
                resolved.push_str(PREFIX);
                rest = inside;
                continue;
            }
            resolved.push_str(before);
            let end = end.filter(|end| !(replacement.for_spark && is_of_spark(&inside[..*end])));
            let Some(end) = end else {
                resolved.push_str(PREFIX);
                rest = inside;
                continue;
            };
            resolved.push_str(&self.value(&inside[..end], replacement, depth)?);
            rest = &inside[end + 1..];
            if resolved.len() > MAX_BYTES {
                return Err(format!(
                    "is longer than {MAX_BYTES} bytes after its placeholders are resolved"
                ));
            }
        }
        resolved.push_str(rest);
        Ok(resolved)
    }

    /// Returns the text that replaces the placeholder `${inside}`.
    fn value(
        &self,
        inside: &str,
        replacement: &mut Replacement,
        depth: usize,
    ) -> Result<String, String> {
        replacement.replaced += 1;
        if depth >= MAX_DEPTH || replacement.replaced > MAX_REPLACED {
            return Err("has placeholders that are circular or nested too deeply".to_owned());
        }
        let (name, default) = split(inside);
        let name = self.text(&name, replacement, depth + 1)?;
        if let Some(value) = self.find(&name) {
            let value = self.text(value, replacement, depth + 1);
            // The original error is not shown, because it may contain a part of a secret.
            return value.map_err(|_| {
                format!(
                    "the value of `{name}` has a placeholder that cannot be resolved; escape a literal ${{ as \\${{"
                )
            });
        }
        match default {
            Some(default) => self.text(default, replacement, depth + 1),
            None => Err(format!(
                "the environment variable `{name}` is not set; set it, or give a default as in \
                 ${{{name}:default}}"
            )),
        }
    }

    /// Finds a value by its name. As in Spring, `a.b-c` also finds the variables `a_b_c` and `A_B_C`.
    fn find(&self, name: &str) -> Option<&String> {
        let relaxed = name.replace(['.', '-'], "_");
        let names = [name, &relaxed, &relaxed.to_uppercase()].map(str::to_owned);
        let mut variables = names.iter().filter_map(|name| self.variables.get(name));
        let path = normalized(name);
        let set = self.set.get(&path);
        set.or_else(|| variables.next())
            .or_else(|| self.file.get(&path))
    }
}

fn is_of_spark(inside: &str) -> bool {
    SPARK_PREFIXES.iter().any(|start| inside.starts_with(start))
}

/// Position of the closing brace of a placeholder. `inside` is the text after `${`. `None` if the brace is missing.
fn end_of(inside: &str) -> Option<usize> {
    let mut open = 0_usize;
    for (at, byte) in inside.bytes().enumerate() {
        match byte {
            b'{' => open += 1,
            b'}' if open == 0 => return Some(at),
            b'}' => open -= 1,
            _ => {}
        }
    }
    None
}

/// Splits `name:default` into the name and the default. Ignores colons of placeholders within the name.
fn split(inside: &str) -> (String, Option<&str>) {
    let mut name = String::new();
    let mut open = 0_usize;
    for (at, c) in inside.char_indices() {
        match c {
            ':' if open == 0 && name.ends_with('\\') => {
                name.pop();
            }
            ':' if open == 0 => return (name, Some(&inside[at + 1..])),
            '{' => open += 1,
            '}' => open = open.saturating_sub(1),
            _ => {}
        }
        name.push(c);
    }
    (name, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placeholders() -> Placeholders {
        let env = [
            ("A", "1"),
            ("B_C", "2"),
            ("NAME", "A"),
            ("NESTED", "<${A}>"),
            ("EMPTY", ""),
            ("LOOP", "${LOOP}"),
            ("SECRET", "x${hunter2}"),
        ];
        let env = env.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut placeholders = Placeholders::new(&env);
        let id = Value::Text("7".to_owned());
        placeholders.add_file_value("libra.node.id", &id);
        placeholders
    }

    fn resolve(path: &str, text: &str) -> Result<String, String> {
        let value = Value::Text(text.to_owned());
        match placeholders().resolve(path, &value)? {
            Some(Value::Text(text)) => Ok(text),
            _ => Ok(text.to_owned()),
        }
    }

    #[test]
    fn placeholders_are_resolved_as_in_spring() {
        for (text, resolved) in [
            ("${A}", "1"),
            ("a${A}b${B_C}c", "a1b2c"),
            ("${b.c}", "2"),
            ("${b-c}", "2"),
            ("${X:default}", "default"),
            ("${X:}", ""),
            ("${X:a:b}", "a:b"),
            ("${X:${Y:${A}}}", "1"),
            ("${X:<${A}>:${B_C}}", "<1>:2"),
            ("${${NAME}}", "1"),
            ("${${NAME:B}:x}", "1"),
            ("${${X:A}:x}", "1"),
            ("${NESTED}", "<1>"),
            ("${EMPTY:x}", ""),
            ("${X:{a}}", "{a}"),
            ("${libra.node.id}", "7"),
            ("${libra.nodeId:8}", "8"),
            (r"\${A}", "${A}"),
            (r"${A}\${A}${A}", "1${A}1"),
            (r"${A\:B:c}", "c"),
            ("${A", "${A"),
            ("$A {A} $", "$A {A} $"),
            ("ä${A}ö", "ä1ö"),
        ] {
            assert_eq!(
                resolve("libra.cluster.name", text).as_deref(),
                Ok(resolved),
                "{text}"
            );
        }
    }

    #[test]
    fn an_unresolved_placeholder_is_reported_without_leaking_secrets() {
        for (text, part) in [
            ("${ADMIN_TOKEN}", "`ADMIN_TOKEN` is not set"),
            ("x${A}${Y}", "`Y` is not set"),
            ("${LOOP}", "`LOOP`"),
            ("${SECRET}", "`SECRET`"),
        ] {
            let mistake = resolve("libra.bootstrap-token", text).unwrap_err();
            assert!(
                mistake.contains(part) && !mistake.contains("hunter2"),
                "{mistake}"
            );
        }
    }

    #[test]
    fn spark_placeholders_in_spark_settings_are_left_unresolved() {
        for path in ["spark.config.spark.a", "spark.launch.config.spark.a"] {
            for text in ["${env:HOME}/a", "${system:user.dir}", "${spark.app.id}"] {
                assert_eq!(resolve(path, text).as_deref(), Ok(text));
            }
            assert_eq!(resolve(path, "${A}").as_deref(), Ok("1"));
        }
    }

    #[test]
    fn exponential_placeholder_expansion_is_rejected() {
        let mut placeholders = Placeholders::default();
        for first in [String::new(), "x".repeat(1_000)] {
            placeholders.add_file_value("a0", &Value::Text(first));
            for n in 1..15 {
                let text = format!("${{a{}}}", n - 1).repeat(20);
                placeholders.add_file_value(&format!("a{n}"), &Value::Text(text));
            }
            let value = Value::Text("${a14}".to_owned());
            assert!(placeholders.resolve("a", &value).is_err());
        }
    }
}
