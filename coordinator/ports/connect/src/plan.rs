//! Describes a request for the history, by its SQL text or the names of its operations, and finds out whether it needs
//! a slot.
//!
//! PURE: no runtime, no clock, no network. The field numbers are those of Spark 4.3.
//!
//! **Invariant:** an execution counts as [`Kind::Work`] unless it is certainly of another kind.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use bytes::Bytes;
use libra_actors::probes::may_be_small;
use libra_actors::spark::ProbedPlan;
use libra_proto::registry::Forwarded;
use libra_proto::sql::classify;

use super::plan_names::{UNKNOWN, command, relation, subject};
use super::reads::relation_only_reads;
use super::wire::{Value, only, only_bytes, values};

/// A compressed plan is not read if it has more than this many bytes after decompression.
const MAX_DECOMPRESSED: usize = 16 << 20;

/// Deeper levels of a plan are not read.
const MAX_LEVELS: usize = 10_000;

/// The description of an analysis begins with this name.
pub(super) const ANALYSIS_NAME: &str = "AnalyzePlan";

const MAX_NAMES: usize = 5;
const MAX_TAGS: usize = 100;
const MAX_TAG_BYTES: usize = 256;

// Field numbers in the protobuf message `ExecutePlanRequest`.
const PLAN: u32 = 3;
const REQUEST_OPTIONS: u32 = 5;
const TAGS: u32 = 7;

/// Numbers of the fields in `AnalyzePlanRequest` that contain plans or relations.
const ANALYSES: RangeInclusive<u32> = 4..=16;

// Field numbers in the protobuf message `Plan`. A compressed plan uses the same numbers, `ROOT` or `COMMAND`, to say
// what it contains.
const ROOT: u32 = 1;
const COMMAND: u32 = 2;
const COMPRESSED: u32 = 3;

// Field numbers in the protobuf message `Relation`.
const COMMON: u32 = 1;
const SQL: u32 = 10;

// Field numbers in the protobuf message `Command`.
/// `WriteOperation`, `WriteOperationV2` and `MergeIntoTableCommand`.
const WRITES: [u32; 3] = [2, 4, 16];
const CREATE_VIEW: u32 = 3;
const SQL_COMMAND: u32 = 5;
const WRITE_STREAM: u32 = 6;
const STREAMING_QUERY: u32 = 7;
const STREAMING_QUERIES: u32 = 9;
const STREAMING_LISTENERS: u32 = 11;

/// Describes what a client executes.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Execution {
    /// The SQL text, or the names of the operations if there is no SQL text.
    pub code: String,
    /// The names of the operations, if there are operations besides the SQL text.
    pub(crate) description: Option<String>,
    pub kind: Kind,
    /// What the execution may change, and how its client can reattach to it or interrupt it.
    pub(crate) forwarded: Forwarded,
}

/// The kind of work that Spark does for an execution.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Spark checks the text of a query and returns it as a relation, which the client executes next.
    Analysis,
    /// Waits for a streaming query, reads its status or stops it. Only the start of the query needs a slot.
    Waiting,
    /// Calls that client libraries send without the user's request, to learn something about the server.
    Housekeeping,
    /// Calls with which client libraries free memory on the server. PySpark sends one at each exit.
    Cleanup,
    /// Describes executors of another size, which Spark then starts for the session.
    ResourceProfile,
    /// Anything else. Needs a slot.
    #[default]
    Work,
}

impl Execution {
    /// Reads an ExecutePlan request. Truncates the code to `max_code_bytes`.
    pub(crate) fn read(message: &[u8], max_code_bytes: usize) -> Self {
        let operation = only_bytes(message, PLAN).and_then(operation);
        let (number, operation) = operation.unwrap_or_default();
        let (steps, kind) = match number {
            ROOT => (Steps::default().then(&operation), Kind::Work),
            COMMAND => of_command(&operation).unwrap_or_default(),
            _ => Default::default(),
        };
        let only_reads = number == ROOT && relation_only_reads(&operation);
        let command = only(&operation, |_| number == COMMAND).map(|(command, _)| command);
        let leaves_session_unchanged = match (command, steps.sql) {
            (None | Some(SQL_COMMAND), Some(sql)) => !classify(sql).may_change_session(),
            (Some(command), _) => WRITES.contains(&command),
            (None, None) => false,
        };
        Self {
            code: shortened(&steps.code(), max_code_bytes),
            description: steps.description(),
            kind,
            forwarded: Forwarded {
                reattachable: values(message, REQUEST_OPTIONS).any(is_reattachable),
                tags: tags(message),
                only_reads,
                leaves_session_unchanged: only_reads || leaves_session_unchanged,
                starts_stream: command == Some(WRITE_STREAM),
                ..Forwarded::default()
            },
        }
    }

    /// Reads an AnalyzePlan request. Clients can neither tag an analysis nor reattach to it.
    pub(crate) fn read_analysis(message: &[u8], max_code_bytes: usize) -> Self {
        let analysis = only(message, |number| ANALYSES.contains(&number));
        let plan = analysis.and_then(|(_, analysis)| only_bytes(analysis.bytes()?, 1));
        let relation = plan.map(|plan| match operation(plan) {
            Some((ROOT, relation)) => relation,
            // Some requests have a relation without a plan.
            _ => plan.into(),
        });
        let steps = Steps {
            names: vec![ANALYSIS_NAME.into()],
            sql: None,
        };
        let steps = steps.then(relation.as_deref().unwrap_or_default());
        Self {
            code: shortened(&steps.code(), max_code_bytes),
            description: steps.description(),
            ..Self::default()
        }
    }
}

/// Returns the plan of an ExecutePlan or AnalyzePlan request, if the request can be a small query or a metadata statement.
pub(super) fn probed_plan(message: &[u8], is_analyze_request: bool) -> Option<ProbedPlan> {
    let (plan, is_analysis) = if is_analyze_request {
        let (number, analysis) = only(message, |number| ANALYSES.contains(&number))?;
        let is_analysis = match number {
            // Schema, tree string, is local, is streaming.
            4 | 6..=8 => true,
            // Explain and input files also optimize the plan.
            5 | 9 => false,
            _ => return None,
        };
        (only_bytes(analysis.bytes()?, 1)?, is_analysis)
    } else {
        (only_bytes(message, PLAN)?, false)
    };
    let (number, operation) = operation(plan)?;
    let steps = match (number, only(&operation, |_| number == COMMAND)) {
        (ROOT, _) => Steps::default().then(&operation),
        (COMMAND, Some((SQL_COMMAND | CREATE_VIEW, _))) => of_command(&operation)?.0,
        _ => return None,
    };
    steps.sql.is_none_or(may_be_small).then(|| ProbedPlan {
        plan: Bytes::copy_from_slice(plan),
        is_analysis,
    })
}

/// Returns the type of a plan, [`ROOT`] or [`COMMAND`], and its relation or command.
fn operation(plan: &[u8]) -> Option<(u32, Cow<'_, [u8]>)> {
    let (number, operation) = only(plan, |_| true)?;
    let operation = operation.bytes()?;
    if number != COMPRESSED {
        return Some((number, operation.into()));
    }
    let data = only_bytes(operation, 1)?;
    let (_, Value::Varint(op_type)) = only(operation, |number| number == 2)? else {
        return None;
    };
    let data = zstd::bulk::decompress(data, MAX_DECOMPRESSED).ok()?;
    Some((u32::try_from(op_type).ok()?, data.into()))
}

fn is_reattachable(option: &[u8]) -> bool {
    let reattach = only_bytes(option, 1).and_then(|options| only(options, |number| number == 1));
    matches!(reattach, Some((_, Value::Varint(1..))))
}

fn tags(message: &[u8]) -> Vec<String> {
    let tags = values(message, TAGS).filter(|tag| tag.len() <= MAX_TAG_BYTES);
    let tags = tags.filter_map(|tag| str::from_utf8(tag).ok());
    tags.take(MAX_TAGS).map(str::to_owned).collect()
}

fn shortened(code: &str, max_bytes: usize) -> String {
    if code.len() <= max_bytes {
        return code.to_owned();
    }
    let end = max_bytes.saturating_sub('…'.len_utf8());
    format!("{}…", &code[..code.floor_char_boundary(end)])
}

/// The operations of a plan, each followed by the operation that is its input.
#[derive(Debug, Default)]
struct Steps<'a> {
    names: Vec<Cow<'static, str>>,
    /// The SQL text of the last operation.
    sql: Option<&'a str>,
}

impl<'a> Steps<'a> {
    /// Adds a relation, its input, the input of that input, and so on, down to a relation with no input or with
    /// several.
    fn then(mut self, mut message: &'a [u8]) -> Self {
        for _ in 0..MAX_LEVELS {
            let field = only(message, |number| number != COMMON);
            let Some((number, Value::Bytes(body))) = field else {
                self.names.push(UNKNOWN.into());
                break;
            };
            let relation = relation(number);
            self.names.push(relation.name.into());
            if number == SQL {
                self.sql = only_bytes(body, 1).and_then(|sql| str::from_utf8(sql).ok());
            }
            match relation.input.and_then(|input| only_bytes(body, input)) {
                Some(input) => message = input,
                None => break,
            }
        }
        self
    }

    fn code(&self) -> Cow<'a, str> {
        match self.sql {
            Some(sql) => sql.into(),
            None if self.names.is_empty() => UNKNOWN.into(),
            None => self.all().into(),
        }
    }

    fn description(&self) -> Option<String> {
        (self.sql.is_some() && self.names.len() > 1).then(|| self.all())
    }

    fn all(&self) -> String {
        let mut names: Vec<_> = self
            .names
            .iter()
            .take(MAX_NAMES)
            .map(AsRef::as_ref)
            .collect();
        if self.names.len() > MAX_NAMES {
            names.push("…");
        }
        names.join(" of ")
    }
}

fn of_command(message: &[u8]) -> Option<(Steps<'_>, Kind)> {
    let (number, body) = only(message, |_| true)?;
    let body = body.bytes()?;
    if number == SQL_COMMAND {
        return of_sql_command(body);
    }
    let command = command(number);
    let name = match subject(number, body) {
        Some(subject) => format!("{} {subject}", command.name).into(),
        None => command.name.into(),
    };
    let steps = Steps {
        names: vec![name],
        sql: None,
    };
    let input = command.input.and_then(|input| only_bytes(body, input));
    let steps = match input {
        Some(input) => steps.then(input),
        None => steps,
    };
    Some((steps, kind(number, body)))
}

/// Reads an SQL command. PySpark sends the SQL text in a relation, JDBC sends only the text.
fn of_sql_command(body: &[u8]) -> Option<(Steps<'_>, Kind)> {
    const TEXT: u32 = 1;
    const INPUT: u32 = 6;
    let (number, value) = only(body, |number| matches!(number, TEXT | INPUT))?;
    let steps = match number {
        TEXT => Steps {
            names: vec![relation(SQL).name.into()],
            sql: Some(str::from_utf8(value.bytes()?).ok()?),
        },
        _ => Steps::default().then(value.bytes()?),
    };
    // Only an SQL text without other relations can be recognized as a query: other relations may contain commands.
    let is_query = steps.names.len() == 1 && steps.sql.is_some_and(|it| classify(it).is_query());
    let kind = if is_query { Kind::Analysis } else { Kind::Work };
    Some((steps, kind))
}

fn kind(command: u32, body: &[u8]) -> Kind {
    let part = only(body, |_| true);
    match (command, part.map(|(number, _)| number)) {
        // add_listener: Spark runs the client's code at each event.
        (STREAMING_QUERIES, Some(5)) => Kind::Work,
        (STREAMING_QUERY | STREAMING_QUERIES | STREAMING_LISTENERS, _) => Kind::Waiting,
        // get_query_function_execution_signal_stream of a pipeline.
        (19, Some(7)) => Kind::Waiting,
        // GetResourcesCommand, and get_cache_info of ML models.
        (8, _) | (17, Some(8)) => Kind::Housekeeping,
        (13, _) => Kind::ResourceProfile,
        // RemoveCachedRemoteRelationCommand, and delete and clean_cache of ML models.
        (15, _) | (17, Some(3 | 7)) => Kind::Cleanup,
        _ => Kind::Work,
    }
}

#[cfg(test)]
#[path = "plan_tests.rs"]
mod tests;
