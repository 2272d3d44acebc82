//! Compares our subset of Spark Connect's protocol with the descriptors of an installed PySpark. With a
//! different name, number or type, messages would be misread without an error.
//!
//! `LIBRA_TEST_PYTHON` names a Python with protobuf. `LIBRA_TEST_PYTHONPATH` names the directory of PySpark, if
//! that Python does not find it by itself.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use prost::Message as _;
use prost_types::FileDescriptorSet;
use prost_types::field_descriptor_proto::Type;
use protox::prost_reflect::DescriptorPool;

/// Prints the descriptors of the package as a `FileDescriptorSet`. Does not import the parent packages, because
/// they need pandas, pyarrow and more.
const PRINT_DESCRIPTORS: &str = r#"
import importlib, importlib.util, pathlib, sys, types
from google.protobuf import descriptor_pb2
root = pathlib.Path(importlib.util.find_spec("pyspark").submodule_search_locations[0])
for name in ("pyspark", "pyspark.sql", "pyspark.sql.connect", "pyspark.sql.connect.proto"):
    module = types.ModuleType(name)
    module.__path__ = [str(root.joinpath(*name.split(".")[1:]))]
    sys.modules[name] = module
found, files = descriptor_pb2.FileDescriptorSet(), set()
def add(file):
    if file.name not in files:
        files.add(file.name)
        for other in file.dependencies:
            add(other)
        file.CopyToProto(found.file.add())
add(importlib.import_module("pyspark.sql.connect.proto.base_pb2").DESCRIPTOR)
sys.stdout.buffer.write(found.SerializeToString())
"#;

const PROTO_DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/proto");

fn pyspark_descriptors() -> Result<FileDescriptorSet> {
    let python = std::env::var("LIBRA_TEST_PYTHON")
        .context("LIBRA_TEST_PYTHON is not set: it names a Python with protobuf and pyspark")?;
    let mut command = Command::new(python);
    command.args(["-c", PRINT_DESCRIPTORS]);
    if let Some(path) = std::env::var_os("LIBRA_TEST_PYTHONPATH") {
        command.env("PYTHONPATH", path);
    }
    let output = command
        .output()
        .context("LIBRA_TEST_PYTHON cannot be run")?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "no descriptors: {said}");
    Ok(FileDescriptorSet::decode(output.stdout.as_slice())?)
}

/// Descriptions of all messages, fields, enum values and methods of Spark Connect, by full name.
fn describe(files: FileDescriptorSet) -> Result<BTreeMap<String, String>> {
    let pool = DescriptorPool::from_file_descriptor_set(files)?;
    let mut facts = BTreeMap::new();
    let mut add = |name: &str, fact: &dyn Debug| {
        if name.starts_with("spark.connect.") {
            facts.insert(name.to_owned(), format!("{fact:?}"));
        }
    };
    for message in pool.all_messages() {
        add(message.full_name(), &message.is_map_entry());
        for field in message.fields() {
            let raw = field.field_descriptor_proto();
            // Our file declares this message as `bytes`, which has the same encoding.
            let kind = match raw.type_name() {
                ".spark.connect.DataType" => (Type::Bytes, ""),
                name => (raw.r#type(), name),
            };
            let oneof = field.containing_oneof().map(|it| it.name().to_owned());
            let fact = (
                raw.number(),
                raw.label(),
                kind,
                oneof,
                raw.proto3_optional(),
            );
            add(field.full_name(), &fact);
        }
    }
    for values in pool.all_enums() {
        for value in values.values() {
            add(value.full_name(), &(values.name(), value.number()));
        }
    }
    for service in pool.services() {
        for method in service.methods() {
            let raw = method.method_descriptor_proto();
            let streams = (raw.client_streaming(), raw.server_streaming());
            add(
                method.full_name(),
                &(raw.input_type(), raw.output_type(), streams),
            );
        }
    }
    Ok(facts)
}

#[test]
fn real_our_protobuf_subset_matches_the_descriptors_of_pyspark() -> Result<()> {
    let ours = describe(protox::compile(["spark/connect.proto"], [PROTO_DIR])?)?;
    let theirs = describe(pyspark_descriptors()?)?;
    assert!(ours.len() > 250, "ours was not read");
    for (name, fact) in &ours {
        assert_eq!(Some(fact), theirs.get(name), "{name}");
    }
    Ok(())
}
