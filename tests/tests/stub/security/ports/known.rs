//! Names of all operations, from the OpenAPI document, the protobuf descriptors and the source code.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use prost::Message as _;
use prost_types::FileDescriptorSet;

use super::callers::{Caller, LIVY, World};
use super::flight;

const COORDINATOR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../coordinator");

pub(super) async fn operations(world: &World) -> Result<BTreeSet<String>> {
    let mut known = documented_operations(&world.client(Caller::Nobody).get("/api-docs").await?)?;
    known.extend(routes("ports/rest/src", "")?);
    known.extend(routes("ports/livy/src", LIVY)?);
    known.extend(admin_operations()?);
    known.extend(connect_operations()?);
    known.extend(flight::operations());
    known.extend(thrift_operations()?);
    ensure!(known.len() > 100, "{known:?}");
    Ok(known)
}

/// Methods and paths in the OpenAPI document.
fn documented_operations(document: &serde_json::Value) -> Result<BTreeSet<String>> {
    let paths = document["paths"].as_object().context("no paths")?;
    let operations = paths.iter().flat_map(|(path, methods)| {
        let methods = methods.as_object().into_iter().flatten();
        methods.map(move |(method, _)| format!("{} {path}", method.to_uppercase()))
    });
    Ok(operations.collect())
}

/// Routes in the source code of a port. The OpenAPI document does not have all of them: it has no pages of the console.
/// `prefix` comes before each path.
fn routes(source: &str, prefix: &str) -> Result<BTreeSet<String>> {
    let mut found = BTreeSet::new();
    for text in source_texts(&Path::new(COORDINATOR).join(source))? {
        let text = text.split("#[cfg(test)]").next().unwrap_or_default();
        for route in text.split(".route(").skip(1) {
            let (path, handlers) = route.split_once(',').context("no handler")?;
            let path = literal(path.trim())?;
            // The handlers end where the next call in the chain begins, or the function ends.
            let ends = ["\n        .", "\n}"].map(|end| handlers.find(end));
            let end = ends.into_iter().flatten().min();
            let handlers = &handlers[..end.unwrap_or(handlers.len())];
            for method in ["get", "post", "put", "patch", "delete"] {
                if handlers.contains(&format!("{method}(")) {
                    found.insert(format!("{} {prefix}{path}", method.to_uppercase()));
                }
            }
        }
    }
    ensure!(found.len() > 5, "{found:?}");
    Ok(found)
}

/// Path of a route. The source code has it as a string or as the name of a constant.
fn literal(path: &str) -> Result<String> {
    if let Some(path) = path.strip_prefix('"') {
        return Ok(path.trim_end_matches('"').to_owned());
    }
    let head = format!("const {path}: &str = \"");
    for text in source_texts(Path::new(COORDINATOR))? {
        if let Some((_, value)) = text.split_once(&head) {
            return Ok(value.split('"').next().unwrap_or_default().to_owned());
        }
    }
    anyhow::bail!("no constant {path}")
}

fn source_texts(directory: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            texts.extend(source_texts(&path)?);
        } else if path.extension().is_some_and(|it| it == "rs") {
            texts.push(std::fs::read_to_string(path)?);
        }
    }
    Ok(texts)
}

fn admin_operations() -> Result<BTreeSet<String>> {
    let descriptors = FileDescriptorSet::decode(libra_proto::admin::DESCRIPTORS)?;
    let services = descriptors.file.iter().flat_map(|file| &file.service);
    let operations = services.flat_map(|service| {
        let methods = service.method.iter();
        methods.map(|method| format!("{}/{}", service.name(), method.name()))
    });
    Ok(operations.collect())
}

fn thrift_operations() -> Result<BTreeSet<String>> {
    let text = std::fs::read_to_string(Path::new(COORDINATOR).join("ports/thrift/src/methods.rs"))?;
    let arms = text
        .lines()
        .filter(|line| line.starts_with("        \""))
        .filter_map(|line| line.split_once(" => "));
    let names = arms.flat_map(|(names, _)| names.split('"').skip(1).step_by(2));
    let operations: BTreeSet<_> = names.map(|name| format!("Thrift/{name}")).collect();
    ensure!(
        operations.contains("Thrift/GetTableTypes"),
        "{operations:?}"
    );
    Ok(operations)
}

/// Methods that the Spark Connect port handles, from its source code, because our `.proto` file lacks some of them.
fn connect_operations() -> Result<BTreeSet<String>> {
    let text =
        std::fs::read_to_string(Path::new(COORDINATOR).join("ports/connect/src/request.rs"))?;
    let arms = text
        .lines()
        .filter_map(|line| line.split_once("\" => Self::"));
    let names = arms.filter_map(|(name, _)| name.trim().strip_prefix('"'));
    let operations: BTreeSet<_> = names
        .map(|name| format!("SparkConnectService/{name}"))
        .collect();
    ensure!(operations.len() >= 12, "{operations:?}");
    Ok(operations)
}
