//! Reads the pod templates that the operator has named in `spark.launch.config`.

use std::collections::BTreeMap;
use std::fs;

use saphyr::{Scalar, ScalarStyle, Yaml, YamlLoader};
use saphyr_parser::Parser;
use serde_json::Value;

pub(super) const DRIVER: &str = "spark.kubernetes.driver.podTemplateFile";
pub(super) const EXECUTOR: &str = "spark.kubernetes.executor.podTemplateFile";
/// The maps that Libra adds to, as JSON pointers into a pod and into a container.
const POD_MAPS: [&str; 5] = [
    "/metadata",
    "/metadata/labels",
    "/metadata/annotations",
    "/spec",
    "/spec/nodeSelector",
];
const CONTAINER_MAPS: [&str; 4] = ["", "/resources", "/resources/requests", "/resources/limits"];

#[derive(Debug, Default)]
pub(super) struct Templates {
    /// The pod from which the driver's pod is made. Null if there is no template.
    pub(super) driver: Value,
    /// The path and the text of the executors' template, if it is a file of this machine.
    pub(super) executor: Option<(String, String)>,
}

impl Templates {
    /// Reads both templates from their files. The error is a message for users.
    pub(super) fn read(conf: &BTreeMap<String, String>) -> Result<Self, String> {
        let read = |key: &str, path: &str| {
            fs::read_to_string(path).map_err(|error| format!("{key}: cannot read {path}: {error}"))
        };
        let mut templates = Self::default();
        if let Some(file) = conf.get(DRIVER) {
            let path = local_path(file).ok_or_else(|| {
                format!("{DRIVER} is `{file}`; allowed for batches: the absolute path of a file on the coordinators")
            })?;
            let pod = parse(&read(DRIVER, path)?);
            templates.driver =
                pod.map_err(|problem| format!("{DRIVER}: {path} is not a valid pod: {problem}"))?;
        }
        if let Some(path) = conf.get(EXECUTOR).and_then(|file| local_path(file)) {
            templates.executor = Some((path.to_owned(), read(EXECUTOR, path)?));
        }
        Ok(templates)
    }
}

/// The absolute path that a path or a `file:` URL names.
pub(super) fn local_path(file: &str) -> Option<&str> {
    let path = file.strip_prefix("file://").or(file.strip_prefix("file:"));
    Some(path.unwrap_or(file)).filter(|path| path.starts_with('/'))
}

/// Parses a pod in YAML or JSON. Checks only the parts that Libra changes; Kubernetes checks the rest.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    let mut loader = YamlLoader::default();
    // The loader must not convert scalars, because it would read 0644 as a decimal number.
    loader.early_parse(false);
    let loaded = Parser::new_from_str(text).load(&mut loader, false);
    if let Some(error) = loaded.as_ref().err().or(loader.error()) {
        return Err(error.to_string());
    }
    let documents: Vec<Yaml<'_>> = loader.into_documents();
    let pod = documents.first().map(json).filter(Value::is_object);
    let pod = pod.ok_or("it must be a map")?;
    check_maps(&pod, "", &POD_MAPS)?;
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    for (index, container) in containers.enumerate() {
        check_maps(
            container,
            &format!("/spec/containers/{index}"),
            &CONTAINER_MAPS,
        )?;
    }
    Ok(pod)
}

fn check_maps(value: &Value, place: &str, pointers: &[&str]) -> Result<(), String> {
    let is_wrong = |it: &Value| !it.is_object() && !it.is_null();
    let wrong = pointers
        .iter()
        .find(|it| value.pointer(it).is_some_and(is_wrong));
    wrong.map_or(Ok(()), |pointer| {
        Err(format!("{place}{pointer} must be a map"))
    })
}

fn json(yaml: &Yaml<'_>) -> Value {
    match yaml {
        Yaml::Representation(text, ScalarStyle::Plain, _) => scalar(text),
        Yaml::Representation(text, ..) => text.as_ref().into(),
        Yaml::Sequence(items) => items.iter().map(json).collect(),
        Yaml::Mapping(entries) => {
            let name = |key| match json(key) {
                Value::String(name) => name,
                other => other.to_string(),
            };
            entries
                .iter()
                .map(|(key, value)| (name(key), json(value)))
                .collect()
        }
        _ => Value::Null,
    }
}

/// Reads a scalar without quotes.
fn scalar(text: &str) -> Value {
    // Kubernetes reads a file mode such as 0644 as an octal number, unlike YAML 1.2.
    if let Some(Ok(mode)) = text
        .strip_prefix('0')
        .map(|digits| u32::from_str_radix(digits, 8))
    {
        return mode.into();
    }
    match Scalar::parse_from_cow(text.into()) {
        Scalar::Null => Value::Null,
        Scalar::Boolean(value) => value.into(),
        Scalar::Integer(value) => value.into(),
        Scalar::FloatingPoint(value) => value.into_inner().into(),
        Scalar::String(text) => text.into(),
    }
}
