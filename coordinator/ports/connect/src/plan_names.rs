//! Names and inputs of the operations in Spark Connect plans.
//!
//! Numbers and names are those of the fields of `Relation` and `Command` in Spark 4.3.

use super::wire::{Value, only, only_bytes};

/// Longer names of streams, tables and files are cut.
const MAX_SUBJECT_BYTES: usize = 200;

/// The name of unknown operations.
pub(super) const UNKNOWN: &str = "DataFrame";

/// An operation of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Operation {
    pub(super) name: &'static str,
    /// Number of the field that contains the operation's input. `None` if the operation has no input, or several.
    pub(super) input: Option<u32>,
}

const fn on(input: u32, name: &'static str) -> Operation {
    Operation {
        name,
        input: Some(input),
    }
}

/// An operation with no input, or with several.
const fn alone(name: &'static str) -> Operation {
    Operation { name, input: None }
}

/// The relation with this field number in `Relation`.
pub(super) fn relation(number: u32) -> Operation {
    match number {
        2 => alone("Read"),
        3 => on(1, "Project"),
        4 => on(1, "Filter"),
        5 => alone("Join"),
        6 => alone("SetOperation"),
        7 => on(1, "Sort"),
        8 => on(1, "Limit"),
        9 => on(1, "Aggregate"),
        10 => alone("SQL"),
        11 => alone("LocalRelation"),
        12 => on(1, "Sample"),
        13 => on(1, "Offset"),
        14 => on(1, "Deduplicate"),
        15 => alone("Range"),
        16 => on(1, "SubqueryAlias"),
        17 => on(1, "Repartition"),
        18 => on(1, "ToDF"),
        19 => on(1, "WithColumnsRenamed"),
        20 => on(1, "ShowString"),
        21 => on(1, "Drop"),
        22 => on(1, "Tail"),
        23 => on(1, "WithColumns"),
        24 => on(1, "Hint"),
        25 => on(1, "Unpivot"),
        26 => on(1, "ToSchema"),
        27 => on(1, "RepartitionByExpression"),
        28 => on(1, "MapPartitions"),
        29 => on(1, "CollectMetrics"),
        30 => on(1, "Parse"),
        31 => on(1, "GroupMap"),
        32 => alone("CoGroupMap"),
        33 => on(1, "WithWatermark"),
        34 => on(1, "ApplyInPandasWithState"),
        35 => on(1, "HtmlString"),
        36 | 45 => alone("CachedLocalRelation"),
        37 => alone("CachedRemoteRelation"),
        38 => alone("UserDefinedTableFunction"),
        39 => alone("AsOfJoin"),
        40 => alone("UserDefinedDataSource"),
        41 => on(1, "WithRelations"),
        42 => on(1, "Transpose"),
        43 => alone("TableValuedFunction"),
        44 => alone("LateralJoin"),
        46 => alone("RelationChanges"),
        47 => alone("NearestByJoin"),
        48 => alone("Zip"),
        90 => on(1, "FillNA"),
        91 => on(1, "DropNA"),
        92 => on(1, "Replace"),
        100 => on(1, "Summary"),
        101 => on(1, "Crosstab"),
        102 => on(1, "Describe"),
        103 => on(1, "Cov"),
        104 => on(1, "Corr"),
        105 => on(1, "ApproxQuantile"),
        106 => on(1, "FreqItems"),
        107 => on(1, "SampleBy"),
        200 => alone("Catalog"),
        300 => alone("MlRelation"),
        _ => alone(UNKNOWN),
    }
}

/// The command with this field number in `Command`.
pub(super) fn command(number: u32) -> Operation {
    match number {
        1 => alone("RegisterFunction"),
        2 => on(1, "WriteOperation"),
        3 => on(1, "CreateDataFrameView"),
        4 => on(1, "WriteOperationV2"),
        5 => on(6, "SqlCommand"),
        6 => on(1, "WriteStreamOperationStart"),
        7 => alone("StreamingQueryCommand"),
        8 => alone("GetResourcesCommand"),
        9 => alone("StreamingQueryManagerCommand"),
        10 => alone("RegisterTableFunction"),
        11 => alone("StreamingQueryListenerBusCommand"),
        12 => alone("RegisterDataSource"),
        13 => alone("CreateResourceProfileCommand"),
        14 => on(1, "CheckpointCommand"),
        15 => alone("RemoveCachedRemoteRelationCommand"),
        16 => on(2, "MergeIntoTableCommand"),
        17 => alone("MlCommand"),
        18 => alone("ExecuteExternalCommand"),
        19 => alone("PipelineCommand"),
        _ => alone(UNKNOWN),
    }
}

/// What tells a command from others of its kind: the name of a stream, the step of a pipeline, the algorithm of a model.
/// `number` is the command's field in `Command`, and `body` its message.
pub(super) fn subject(number: u32, body: &[u8]) -> Option<String> {
    match number {
        // query_name
        6 => text(body, &[10]).map(|name| format!("`{name}`")),
        17 => ml_step(body),
        19 => pipeline_step(body),
        _ => None,
    }
}

fn ml_step(command: &[u8]) -> Option<String> {
    let (number, step) = only(command, |_| true)?;
    let step = step.bytes()?;
    let algorithm = || text(step, &[1, 1]).and_then(|class| class.rsplit('.').next());
    Some(match number {
        1 => named("Fit", algorithm()),
        2 => named("Fetch", text(step, &[2, 1])),
        4 => named("Write", text(step, &[4])),
        5 => named("Read", text(step, &[2])),
        6 => named("Evaluate", algorithm()),
        9 => named("CreateSummary", None),
        10 => named("GetModelSize", None),
        _ => return None,
    })
}

fn pipeline_step(command: &[u8]) -> Option<String> {
    let (number, step) = only(command, |_| true)?;
    let step = step.bytes()?;
    let is_dry = || matches!(only(step, |it| it == 5), Some((_, Value::Varint(1..))));
    Some(match number {
        1 => named("CreateDataflowGraph", None),
        2 => named("DefineOutput", text(step, &[2])),
        3 => named("DefineFlow", text(step, &[2])),
        4 => named("DropDataflowGraph", None),
        // Clients do not send a pipeline's name, so its storage location identifies it.
        5 if is_dry() => named("StartRun (dry)", text(step, &[6])),
        5 => named("StartRun", text(step, &[6])),
        6 => named("DefineSqlGraphElements", text(step, &[2])),
        _ => return None,
    })
}

fn named(step: &str, name: Option<&str>) -> String {
    name.map_or_else(|| step.to_owned(), |name| format!("{step} `{name}`"))
}

/// The text in nested fields, unless it is empty. `numbers[0]` is the outermost field.
fn text<'a>(message: &'a [u8], numbers: &[u32]) -> Option<&'a str> {
    let bytes = numbers
        .iter()
        .try_fold(message, |message, number| only_bytes(message, *number))?;
    let text = str::from_utf8(bytes).ok().filter(|it| !it.is_empty())?;
    Some(&text[..text.floor_char_boundary(MAX_SUBJECT_BYTES)])
}
