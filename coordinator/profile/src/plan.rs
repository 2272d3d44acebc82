//! Spark's plan of a query: its operators in words, and its steps. PURE: no runtime, no clock.

use std::collections::{BTreeMap, BTreeSet};

use libra_api::{readable_bytes, readable_count};
use serde::Deserialize;

use super::description;
use super::details::{VisibleWords, strategy};

/// An operator, as Libra's plug-in in Spark reports it.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Operator {
    id: u64,
    pub(super) name: String,
    /// Spark's description. It is not shown, as it can contain the query's values and secrets.
    #[serde(default)]
    pub(super) description: String,
    pub(super) rows: Option<u64>,
    /// The stages that have computed the operator.
    #[serde(default)]
    pub(super) stages: Vec<u64>,
    /// The operators from which this one gets its rows.
    inputs: Vec<u64>,
    pub(super) scan: Option<Scan>,
}

/// The files that Spark has selected for a scan. With a limit, it may not read them all.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Scan {
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// `None` if the table has none, or Spark does not count them.
    pub(super) partitions: Option<Partitions>,
}

/// The partitions that Spark has selected for a scan.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Partitions {
    pub(super) count: u64,
    pub(super) columns: Vec<String>,
    pub(super) is_filtered: bool,
}

impl Scan {
    fn detail(&self) -> String {
        let counted = |count, noun| match count {
            1 => format!("1 {noun}"),
            _ => format!("{} {noun}s", readable_count(count)),
        };
        let (bytes, files) = (readable_bytes(self.bytes), counted(self.files, "file"));
        match &self.partitions {
            Some(it) => format!("{bytes} in {files} of {}", counted(it.count, "partition")),
            None => format!("{bytes} in {files}"),
        }
    }
}

/// What operators do.
struct Words {
    /// A part of the operators' names.
    name: &'static str,
    what: &'static str,
    /// The word to print before the key: the columns that decide which rows belong together.
    key: Option<&'static str>,
}

const fn words(name: &'static str, what: &'static str) -> Words {
    let key = None;
    Words { name, what, key }
}

const fn keyed(name: &'static str, what: &'static str, before: &'static str) -> Words {
    let key = Some(before);
    Words { name, what, key }
}

/// The first entry that matches an operator's name is used.
static WORDS: [Words; 22] = [
    words("Scan", "reading"),
    words("CartesianProduct", "comparing all rows of"),
    words("NestedLoopJoin", "comparing all rows of"),
    keyed("Join", "joining", "on"),
    keyed("TakeOrdered", "finding the first rows", "by"),
    keyed("WindowGroupLimit", "finding the first rows", "for each"),
    keyed("Window", "computing window functions", "for each"),
    keyed("Aggregate", "grouping", "by"),
    keyed("Sort", "sorting", "by"),
    words("Python", "running Python functions"),
    words("Pandas", "running Python functions"),
    words("InArrow", "running Python functions"),
    words("Generate", "unfolding lists"),
    words("Expand", "copying rows for several groupings"),
    words("Filter", "filtering"),
    words("Limit", "taking the first rows"),
    words("Insert", "writing"),
    words("Write", "writing"),
    words("AppendData", "writing"),
    words("Overwrite", "writing"),
    words("AsSelect", "writing"),
    words("Range", "making rows"),
];
/// Operators that only pass rows on.
const SILENT: [&str; 10] = [
    "AdaptiveSparkPlan",
    "AQEShuffleRead",
    "Coalesce",
    "ColumnarToRow",
    "CommandResult",
    "DeserializeToObject",
    "Project",
    "RowToColumnar",
    "SerializeFromObject",
    "Union",
];
/// If an operator's description contains this text, the operator only sorts inside each task, for the operator above.
const SORTS_FOR_ANOTHER: &str = "], false, ";
/// Operators that need sorted rows. Comet's description of a sort does not say whether it only serves such an operator.
const NEED_SORTED_ROWS: [&str; 5] = [
    "SortAggregate",
    "SortMergeJoin",
    "Window",
    "WindowGroupLimit",
    "WriteFiles",
];
/// Maximum length of a list of columns in an explanation. Longer lists are left out.
const MAX_KEY_CHARS: usize = 60;

impl Operator {
    /// The name of the equivalent Spark operator.
    pub(super) fn spark_name(&self) -> &str {
        description::spark_name(&self.name)
    }

    /// Whether the operator hands rows to other tasks. Then the operators below it belong to another step.
    fn ends_step(&self) -> bool {
        self.name.contains("Exchange") || self.spark_name().starts_with("Subquery")
    }

    /// Whether the operator reads a table, files or cached rows.
    pub(super) fn reads(&self) -> bool {
        let kind = self.name.split(' ').next();
        kind.is_some_and(|kind| kind.ends_with("Scan"))
    }

    /// The list of the columns that a scan reads.
    fn columns_read(&self) -> Option<String> {
        self.reads()
            .then(|| description::columns(&self.description))?
    }

    pub(super) fn joins(&self) -> bool {
        !self.reads() && (self.name.contains("Join") || self.name == "CartesianProduct")
    }

    /// The name of the table that the operator reads, without catalog and schema.
    pub(super) fn table(&self) -> Option<&str> {
        description::table(&self.name, &self.description).filter(|_| self.reads())
    }

    fn words(&self) -> Option<&'static Words> {
        if self.reads() {
            return WORDS.first();
        }
        WORDS
            .iter()
            .find(|words| self.spark_name().contains(words.name))
    }

    /// Removes all that could tell about the rows that a policy hides.
    pub(super) fn redact(&mut self) {
        *self = Self {
            id: self.id,
            name: std::mem::take(&mut self.name),
            description: String::new(),
            rows: None,
            stages: Vec::new(),
            inputs: std::mem::take(&mut self.inputs),
            scan: None,
        };
    }
}

/// A plan: its operators by id, and the words that may be shown of their expressions.
#[derive(Debug)]
pub(super) struct Plan {
    operators: BTreeMap<u64, Operator>,
    visible: VisibleWords,
}

impl Plan {
    /// `text` is the statement without its secrets.
    pub(super) fn new(text: &str, operators: Vec<Operator>) -> Self {
        let columns: Vec<_> = operators
            .iter()
            .filter_map(Operator::columns_read)
            .collect();
        Self {
            operators: operators.into_iter().map(|it| (it.id, it)).collect(),
            visible: VisibleWords::new(text, &columns),
        }
    }

    pub(super) fn operators(&self) -> impl Iterator<Item = &Operator> {
        self.operators.values()
    }

    /// Divides the plan into steps: groups of operators that Spark computes together. Returns each step's indentation
    /// and operators. The operator that runs last comes first.
    pub(super) fn steps(&self) -> Vec<(u32, Vec<&Operator>)> {
        let inputs: BTreeSet<u64> = self
            .operators
            .values()
            .flat_map(|it| it.inputs.clone())
            .collect();
        let roots = self.operators.keys().filter(|id| !inputs.contains(id));
        let mut begins: Vec<(u32, u64)> = roots.map(|id| (0, *id)).collect();
        let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
        while let Some((depth, first)) = begins.pop() {
            let (mut step, mut below, mut open) = (Vec::new(), Vec::new(), vec![first]);
            while let Some(id) = open.pop() {
                let operator = self.operators.get(&id).filter(|_| seen.insert(id));
                let Some(operator) = operator else { continue };
                let next = if operator.ends_step() {
                    &mut below
                } else {
                    step.push(operator);
                    &mut open
                };
                next.extend(operator.inputs.iter().rev());
            }
            let is_shown = step
                .iter()
                .any(|it| !it.stages.is_empty() || self.what(it).is_some());
            let depth_below = depth + u32::from(is_shown);
            begins.extend(below.into_iter().rev().map(|id| (depth_below, id)));
            if is_shown {
                steps.push((depth, step));
            }
        }
        steps
    }

    /// What an operator does, such as "joining `orders` with `customers` on `customer_id`". `None` if it only passes
    /// rows on, or prepares them for the operator above it.
    pub(super) fn what(&self, operator: &Operator) -> Option<String> {
        let name = operator.spark_name();
        if SILENT.contains(&name) || name == "Sort" && self.sorts_for_another(operator) {
            return None;
        }
        let Some(words) = operator.words() else {
            return Some(format!("running `{name}`"));
        };
        let columns = description::key(&operator.name, &operator.description);
        let key = words.key.zip(columns.and_then(|it| self.readable_key(it)));
        let what = match (words.what, columns) {
            ("grouping", Some("")) => "computing totals",
            (what, _) => what,
        };
        let tables = if operator.reads() {
            operator.table().into_iter().collect()
        } else if operator.joins() {
            let inputs = operator.inputs.iter();
            inputs.filter_map(|id| self.only_table(*id)).collect()
        } else {
            Vec::new()
        };
        let object = match &tables[..] {
            [] if operator.reads() => " rows".to_owned(),
            [] if operator.joins() => " two inputs".to_owned(),
            [] => String::new(),
            tables => format!(" `{}`", tables.join("` with `")),
        };
        let key = key.map(|(before, columns)| format!(" {before} `{columns}`"));
        Some(format!("{what}{object}{}", key.unwrap_or_default()))
    }

    /// What there is to say about a scan, a filter or a join. `None` for other operators.
    pub(super) fn detail(&self, operator: &Operator) -> Option<String> {
        let condition = description::condition(&operator.description);
        condition
            .map(|it| format!("where `{}`", self.visible.mask(&it)))
            .or_else(|| operator.scan.as_ref().map(Scan::detail))
            .or_else(|| strategy(&operator.name, &operator.description))
    }

    /// A key in the user's terms. `None` if it is empty, too long, or has a part whose meaning is unknown.
    fn readable_key(&self, key: &str) -> Option<String> {
        let items = description::items(key).map(|item| {
            let (mut expression, order) = description::split_order(item);
            if description::column_name(expression).is_some_and(description::is_generated) {
                let mut operators = self.operators();
                expression = operators
                    .find_map(|it| description::definition(&it.description, expression))?;
            }
            let shown = match description::column_name(expression) {
                Some(name) if description::is_generated(name) => return None,
                Some(name) => name.to_owned(),
                None => self.visible.mask(&description::readable(expression)),
            };
            Some(shown + order)
        });
        let key = items.collect::<Option<Vec<_>>>()?.join(", ");
        (1..=MAX_KEY_CHARS).contains(&key.len()).then_some(key)
    }

    /// The shuffles that divide the rows among the tasks of a step.
    pub(super) fn shuffles_into(&self, step: &[&Operator]) -> Vec<&Operator> {
        // Skip local reads: they keep the previous step's partitioning, whatever the shuffle key is.
        let readers = step
            .iter()
            .filter(|it| !it.description.starts_with("AQEShuffleRead local"));
        readers
            .flat_map(|it| &it.inputs)
            .filter_map(|id| self.operators.get(id))
            .filter(|it| it.name.contains("Exchange") && !it.name.contains("Broadcast"))
            .collect()
    }

    pub(super) fn shuffle_key(&self, shuffle: &Operator) -> Option<String> {
        self.readable_key(description::shuffle_key(&shuffle.description)?)
    }

    fn sorts_for_another(&self, sort: &Operator) -> bool {
        if sort.name == "Sort" {
            return sort.description.contains(SORTS_FOR_ANOTHER);
        }
        let above = |below: &&Operator| self.operators().find(|it| it.inputs.contains(&below.id));
        let names = std::iter::successors(above(&sort), above).map(Operator::spark_name);
        let consumer = names.take(2).find(|name| *name != "ColumnarToRow");
        consumer.is_some_and(|name| NEED_SORTED_ROWS.contains(&name))
    }

    /// The name of the table from which all rows of an operator come. `None` if there are several tables, or none.
    fn only_table(&self, id: u64) -> Option<&str> {
        let (mut tables, mut seen, mut open) = (BTreeSet::new(), BTreeSet::new(), vec![id]);
        while let Some(id) = open.pop() {
            if let Some(operator) = self.operators.get(&id).filter(|_| seen.insert(id)) {
                tables.extend(operator.table());
                open.extend(&operator.inputs);
            }
        }
        tables.pop_first().filter(|_| tables.is_empty())
    }

    /// Number of rows that a join gets from both sides. `None` if Spark has not counted them.
    pub(super) fn rows_into(&self, join: &Operator) -> Option<u64> {
        // Further inputs are subqueries.
        let (mut total, mut open) = (0_u64, join.inputs.get(..2)?.to_vec());
        while let Some(id) = open.pop() {
            let input = self.operators.get(&id)?;
            let name = input.spark_name();
            let keeps_rows =
                input.ends_step() || SILENT.contains(&name) || matches!(name, "Sort" | "Window");
            match input.rows {
                Some(rows) => total = total.saturating_add(rows),
                None if name == "Union" => open.extend(&input.inputs),
                None if keeps_rows => open.push(*input.inputs.first()?),
                None => return None,
            }
        }
        Some(total)
    }
}
