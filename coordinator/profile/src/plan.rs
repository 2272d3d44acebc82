//! Spark's plan of a query: its operators in words, and its steps. PURE: no runtime, no clock.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::description;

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
    pub(super) fn columns_read(&self) -> Option<String> {
        self.reads()
            .then(|| description::columns(&self.description))?
    }

    pub(super) fn joins(&self) -> bool {
        !self.reads() && (self.name.contains("Join") || self.name == "CartesianProduct")
    }

    /// The name of the table that the operator reads, without catalog and schema.
    fn table(&self) -> Option<&str> {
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

    /// Returns the word to print before the key, and the key: the columns that decide which rows belong together.
    fn key(&self) -> Option<(&'static str, String)> {
        let before = self.words()?.key?;
        let columns = description::key(&self.name, &self.description)?;
        let is_short = !columns.is_empty() && columns.len() <= MAX_KEY_CHARS;
        is_short.then_some((before, columns))
    }

    /// The columns by which Spark has distributed the rows among the tasks.
    pub(super) fn distributed_by(&self) -> Option<String> {
        self.key().map(|(_, columns)| columns)
    }
}

/// A plan: its operators by id.
#[derive(Debug)]
pub(super) struct Plan(BTreeMap<u64, Operator>);

impl Plan {
    pub(super) fn new(operators: Vec<Operator>) -> Self {
        Self(operators.into_iter().map(|it| (it.id, it)).collect())
    }

    pub(super) fn operators(&self) -> impl Iterator<Item = &Operator> {
        self.0.values()
    }

    /// Divides the plan into steps: groups of operators that Spark computes together. Returns each step's indentation
    /// and operators. The operator that runs last comes first.
    pub(super) fn steps(&self) -> Vec<(u32, Vec<&Operator>)> {
        let inputs: BTreeSet<u64> = self.0.values().flat_map(|it| it.inputs.clone()).collect();
        let roots = self.0.keys().filter(|id| !inputs.contains(id));
        let mut begins: Vec<(u32, u64)> = roots.map(|id| (0, *id)).collect();
        let (mut steps, mut seen) = (Vec::new(), BTreeSet::new());
        while let Some((depth, first)) = begins.pop() {
            let (mut step, mut below, mut open) = (Vec::new(), Vec::new(), vec![first]);
            while let Some(id) = open.pop() {
                let operator = self.0.get(&id).filter(|_| seen.insert(id));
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
        let key = operator.key();
        let columns = description::key(&operator.name, &operator.description);
        let what = match (words.what, columns.as_deref()) {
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
            if let Some(operator) = self.0.get(&id).filter(|_| seen.insert(id)) {
                tables.extend(operator.table());
                open.extend(&operator.inputs);
            }
        }
        tables.pop_first().filter(|_| tables.is_empty())
    }

    /// Number of rows that an operator gets. `None` if Spark has not counted them.
    pub(super) fn rows_into(&self, operator: &Operator) -> Option<u64> {
        let rows = operator.inputs.iter().map(|id| {
            let mut input = self.0.get(id)?;
            while input.rows.is_none() {
                input = self.0.get(input.inputs.first()?)?;
            }
            input.rows
        });
        rows.sum()
    }
}
