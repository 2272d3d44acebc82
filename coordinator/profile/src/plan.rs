//! Spark's plan of a query: its operators in words, and its steps. PURE: no runtime, no clock.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::secrets;
use serde::Deserialize;

/// An operator, as Libra's plug-in in Spark reports it.
#[derive(Debug, Clone, Deserialize)]
pub(super) struct Operator {
    id: u64,
    pub(super) name: String,
    /// Spark's description, which lists columns in square brackets. It is not shown, as it can contain the query's
    /// values.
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
    /// Describes the key: the columns that decide which rows belong together. The pair has the word to print before the
    /// columns, and the index (from 0) of their list in the operator's description.
    key: Option<(&'static str, usize)>,
}

const fn words(name: &'static str, what: &'static str) -> Words {
    let key = None;
    Words { name, what, key }
}

const fn keyed(name: &'static str, what: &'static str, before: &'static str, list: usize) -> Words {
    let key = Some((before, list));
    Words { name, what, key }
}

/// The first entry that matches an operator's name is used.
static WORDS: [Words; 22] = [
    words("Scan", "reading"),
    words("CartesianProduct", "comparing all rows of"),
    words("NestedLoopJoin", "comparing all rows of"),
    keyed("Join", "joining", "on", 0),
    keyed("TakeOrdered", "finding the first rows", "by", 0),
    keyed("WindowGroupLimit", "finding the first rows", "for each", 0),
    keyed("Window", "computing window functions", "for each", 1),
    keyed("Aggregate", "grouping", "by", 0),
    keyed("Sort", "sorting", "by", 0),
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
const SILENT: [&str; 9] = [
    "AdaptiveSparkPlan",
    "AQEShuffleRead",
    "Coalesce",
    "ColumnarToRow",
    "CommandResult",
    "DeserializeToObject",
    "Project",
    "SerializeFromObject",
    "Union",
];
/// If an operator's description contains this text, the operator only sorts inside each task, for the operator above.
const SORTS_FOR_ANOTHER: &str = "], false, ";
/// Maximum length of a list of columns in an explanation. Longer lists are left out.
const MAX_KEY_CHARS: usize = 60;

impl Operator {
    /// Whether the operator hands rows to other tasks. Then the operators below it belong to another step.
    fn ends_step(&self) -> bool {
        self.name.contains("Exchange") || self.name.starts_with("Subquery")
    }

    /// Whether the operator reads a table, files or cached rows.
    pub(super) fn reads(&self) -> bool {
        let kind = self.name.split(' ').next();
        kind.is_some_and(|kind| kind.ends_with("Scan"))
    }

    /// The list of the columns that a scan reads.
    pub(super) fn columns_read(&self) -> Option<&str> {
        let first = lists(&self.description).first().copied();
        first.filter(|_| self.reads())
    }

    pub(super) fn joins(&self) -> bool {
        !self.reads() && (self.name.contains("Join") || self.name == "CartesianProduct")
    }

    /// The name of the table that the operator reads, without catalog and schema.
    fn table(&self) -> Option<&str> {
        let name = self.name.split(' ').next_back()?;
        let is_table = self.reads() && !name.contains(['/', '(', '[']);
        name.rsplit_once('.')
            .filter(|_| is_table)
            .map(|(_, table)| table)
    }

    fn words(&self) -> Option<&'static Words> {
        if self.reads() {
            return WORDS.first();
        }
        WORDS.iter().find(|words| self.name.contains(words.name))
    }

    /// Returns the word to print before the key, and the key: the columns that decide which rows belong together.
    fn key(&self) -> Option<(&'static str, String)> {
        let (before, list) = self.words()?.key?;
        let columns = lists(&self.description).get(list)?.to_string();
        let is_short = !columns.is_empty() && columns.len() <= MAX_KEY_CHARS;
        is_short.then_some((before, columns))
    }

    /// The columns by which Spark has distributed the rows among the tasks.
    pub(super) fn distributed_by(&self) -> Option<String> {
        self.key().map(|(_, columns)| columns)
    }
}

/// The contents of the outermost square brackets.
fn lists(description: &str) -> Vec<&str> {
    let (mut lists, mut depth, mut begin) = (Vec::new(), 0, 0);
    for (at, letter) in description.char_indices() {
        match letter {
            '[' => {
                depth += 1;
                if depth == 1 {
                    begin = at + 1;
                }
            }
            ']' => {
                depth -= 1;
                if depth == 0 {
                    lists.extend(description.get(begin..at));
                }
            }
            _ => {}
        }
    }
    lists
}

/// Removes the numbers that Spark adds to column names, such as `#12L`. Also removes Spark's default sort orders.
fn readable(description: &str) -> String {
    let mut parts = description.split('#');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|letter: char| letter.is_ascii_digit());
        if rest.len() == part.len() {
            text.push('#');
            text.push_str(rest);
        } else {
            text.push_str(rest.strip_prefix('L').unwrap_or(rest));
        }
    }
    text.replace(" ASC NULLS FIRST", "")
        .replace(" DESC NULLS LAST", " DESC")
}

/// A plan: its operators by id.
#[derive(Debug)]
pub(super) struct Plan(BTreeMap<u64, Operator>);

impl Plan {
    pub(super) fn new(operators: Vec<Operator>) -> Self {
        let operators = operators.into_iter().map(|operator| {
            let description = readable(&operator.description);
            let description = secrets::redact(&description).into_owned();
            let id = operator.id;
            (
                id,
                Operator {
                    description,
                    ..operator
                },
            )
        });
        Self(operators.collect())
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
        let name = operator.name.as_str();
        let is_sort = name == "Sort" && operator.description.contains(SORTS_FOR_ANOTHER);
        if is_sort || SILENT.contains(&name) {
            return None;
        }
        let Some(words) = operator.words() else {
            return Some(format!("running `{name}`"));
        };
        let key = operator.key();
        let what = match (words.what, &key) {
            ("grouping", None) => "computing totals",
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
