//! Reads the names and descriptions of operators. PURE: no runtime, no clock.
//!
//! A description is the operator's name and its arguments. Most arguments have no label, empty lists are left out, and
//! the plug-in cuts long descriptions off. Each extension has its own order of arguments. So only operators that are
//! named here have a key or a condition.

use libra_proto::secrets;

const AGGREGATE_MODES: [&str; 4] = ["Partial", "PartialMerge", "Final", "Complete"];
const MAX_CONDITION_CHARS: usize = 500;
/// Spark's sort orders, and how people write them.
const SORT_ORDERS: [(&str, &str); 4] = [
    (" ASC NULLS FIRST", ""),
    (" ASC NULLS LAST", " NULLS LAST"),
    (" DESC NULLS FIRST", " DESC NULLS FIRST"),
    (" DESC NULLS LAST", " DESC"),
];

/// The name of the equivalent Spark operator.
pub(super) fn spark_name(name: &str) -> &str {
    let name = name.trim_end_matches("(skew=true)");
    let Some(name) = name.strip_prefix("Comet") else {
        return name;
    };
    match name.trim_end_matches("Exec") {
        "Explode" => "Generate",
        "HashJoin" => "ShuffledHashJoin",
        "LocalTopK" => "LocalLimit",
        "NativeColumnarToRow" => "ColumnarToRow",
        "SparkRowToColumnar" | "SparkColumnarToColumnar" => "RowToColumnar",
        same => same,
    }
}

/// The columns that decide which rows belong together. Empty if there are none, and `None` if they are unknown.
pub(super) fn key<'a>(name: &str, description: &'a str) -> Option<&'a str> {
    let is_comet = name.starts_with("Comet");
    // Comet's sorts and windows list their output first.
    let argument = |index: usize| lists(description).nth(index + usize::from(is_comet));
    // Without PARTITION BY, the list at this index is the sort order.
    let partition = |index| argument(index).filter(|(list, _)| !list.contains(" NULLS "));
    let (columns, _) = match spark_name(name) {
        "HashAggregate" | "ObjectHashAggregate" | "SortAggregate" if is_comet => {
            return comet_grouping(description);
        }
        "HashAggregate"
        | "ObjectHashAggregate"
        | "SortAggregate"
        | "ArrowAggregatePython"
        | "BroadcastHashJoin"
        | "ShuffledHashJoin"
        | "SortMergeJoin"
        | "TakeOrderedAndProject" => lists(description).next(),
        "Sort" => argument(0),
        "WindowGroupLimit" => partition(0),
        "Window" | "ArrowWindowPython" => partition(1),
        _ => None,
    }?;
    Some(columns)
}

/// The key by which an exchange divides rows among tasks.
pub(super) fn shuffle_key(description: &str) -> Option<&str> {
    let partitioning = items(description.split_once(' ')?.1).next()?;
    let (kind, arguments) = partitioning.strip_suffix(')')?.split_once('(')?;
    let (key, _count) = arguments.rsplit_once(", ")?;
    matches!(kind, "hashpartitioning" | "rangepartitioning").then_some(key)
}

/// The expression from which an operator computes a column, such as `_w1#7`.
pub(super) fn definition<'a>(description: &'a str, column: &str) -> Option<&'a str> {
    let mut all = lists(description).flat_map(|(list, _)| items(list));
    all.find_map(|item| item.strip_suffix(column)?.strip_suffix(" AS "))
}

/// Splits an item of a key into its expression and its sort order.
pub(super) fn split_order(item: &str) -> (&str, &'static str) {
    let mut orders = SORT_ORDERS.iter();
    let found = orders.find_map(|(order, short)| Some((item.strip_suffix(order)?, *short)));
    found.unwrap_or((item, ""))
}

/// The name of the column, if the expression is only a column.
pub(super) fn column_name(expression: &str) -> Option<&str> {
    let (name, id) = expression.split_once('#')?;
    let is_name = name.chars().all(|it| it.is_alphanumeric() || it == '_');
    (is_name && id.trim_end_matches('L').parse::<u64>().is_ok()).then_some(name)
}

/// Whether Spark has made up this name for the value of an expression.
pub(super) fn is_generated(name: &str) -> bool {
    let stem = name.trim_end_matches(|it: char| it.is_ascii_digit());
    matches!(
        stem,
        "_w" | "_we" | "_groupingexpression" | "_nondeterministic"
    ) || name.starts_with("_extract_")
}

/// Splits a list at the commas outside of brackets.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let items = list.split(move |letter: char| {
        depth += i32::from("([".contains(letter)) - i32::from(")]".contains(letter));
        letter == ',' && depth == 0
    });
    items.map(str::trim)
}

/// Comet lists input, modes, keys and functions. Modes and functions are both present, or both absent.
fn comet_grouping(description: &str) -> Option<&str> {
    let is_modes = |list: &str| list.split(", ").all(|it| AGGREGATE_MODES.contains(&it));
    let Some((_, rest)) = lists(description).find(|(list, _)| is_modes(list)) else {
        return lists(description).nth(1).map(|(keys, _)| keys);
    };
    let (first, rest) = lists(rest).next()?;
    Some(if rest.is_empty() { "" } else { first })
}

/// The condition of a filter.
pub(super) fn condition(description: &str) -> Option<String> {
    let condition = match description.split_once(' ')? {
        ("CometFilter", rest) if rest.starts_with('[') => {
            lists(rest).next()?.1.strip_prefix(", ")?
        }
        ("Filter" | "CometFilter", rest) => rest,
        _ => return None,
    };
    let condition = readable(condition);
    Some(condition.chars().take(MAX_CONDITION_CHARS).collect())
}

/// The columns that a scan reads.
pub(super) fn columns(description: &str) -> Option<String> {
    // If the scan reads no column, the first brackets can be in a value of its filters.
    let (before, _) = description.split_once('[')?;
    let (columns, _) = lists(description).next()?;
    (!before.contains('(')).then(|| readable(columns))
}

/// The table that a scan reads, without catalog and schema.
pub(super) fn table<'a>(name: &'a str, description: &'a str) -> Option<&'a str> {
    let qualified = match name {
        "CometIcebergNativeScan" => description.split_once("Scan(table=")?.1.split_once(',')?.0,
        _ => name.split(' ').next_back()?,
    };
    let (_, table) = qualified.rsplit_once('.')?;
    (!qualified.contains(['/', '(', '['])).then_some(table)
}

/// The contents of the outermost square brackets, each with the text after it.
fn lists(description: &str) -> impl Iterator<Item = (&str, &str)> {
    let (mut depth, mut begin) = (0, 0);
    description.char_indices().filter_map(move |(at, letter)| {
        depth += i32::from(letter == '[') - i32::from(letter == ']');
        match (letter, depth) {
            ('[', 1) => begin = at + 1,
            (']', 0) => return description.get(begin..at).zip(description.get(at + 1..)),
            _ => {}
        }
        None
    })
}

/// Removes secrets, and the numbers that Spark adds to column names, such as `#12L`.
pub(super) fn readable(argument: &str) -> String {
    let mut parts = argument.split('#');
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
    secrets::redact(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::plan::Plan;

    /// What the profile says about each operator. Each one gets its rows from the next.
    fn shown(operators: &[(&str, &str)]) -> Vec<String> {
        let operators = operators.iter().zip(0..).map(|((name, rest), id)| {
            let description = format!("{name}{rest}");
            json!({"id": id, "name": name, "description": description, "inputs": [id + 1]})
        });
        let plan = Plan::new(
            "price",
            serde_json::from_value(operators.collect()).unwrap(),
        );
        let shown = plan.operators().filter_map(|operator| {
            let detail = plan.detail(operator).unwrap_or_default();
            let detail = detail.split(':').next()?;
            let text = format!("{} {detail}", plan.what(operator)?);
            Some(text.trim_end().to_owned())
        });
        shown.collect()
    }

    /// The descriptions are from Comet 1.2.0.
    #[test]
    #[rustfmt::skip]
    fn comet_operators_are_described_like_those_of_spark() {
        for (name, rest, expected) in [
            ("CometHashAggregate", " [sum#20L], [Final], [sum(id#12L)]", "computing totals"),
            ("CometHashAggregate", " [Partial], [partial_count(1)]", "computing totals"),
            ("CometHashAggregate", " [customer#13L, sum#34L], [PartialMerge, Partial], [merge_sum(price#14L), \
                partial_count(distinct customer#13L)]", "computing totals"),
            ("CometHashAggregate", " [customer#13L], [customer#13L]", "grouping by `customer`"),
            ("CometHashAggregate", " [customer#13L, sum#24L], [Final], [customer#13L], [sum(price#14L)]", "grouping by `customer`"),
            ("CometSort", " [customer#13L, t#21L], [t#21L DESC NULLS LAST]", "sorting by `t DESC`"),
            ("CometFilter", " [customer#13L, price#14L], (isnotnull(price#14L) AND (price#14L > 5))",
                "filtering where `(isnotnull(price) AND (price > …))`"),
            ("CometBroadcastHashJoin", " [region#48L], [id#12L], Inner, BuildRight",
                "joining two inputs on `region` broadcast hash join (inner)"),
            ("CometHashJoin", " [customer#13L], [id#47L], LeftOuter, BuildRight, (price#14L > region#48L)",
                "joining two inputs on `customer` shuffled hash join (left outer)"),
            ("CometBroadcastNestedLoopJoin", " Inner, BuildLeft, (price#14L < id#47L)",
                "comparing all rows of two inputs nested loop join (inner)"),
            ("CometTakeOrderedAndProject", "Exec(limit=3, offset=0, orderBy=[price#14L ASC NULLS FIRST], output=[id#12L])",
                "finding the first rows by `price`"),
            ("CometWindowExec", " [id#12L, price#14L, customer#13L, r#65], [rank(price#14L) windowspecdefinition(customer#13L, \
                price#14L ASC NULLS FIRST, specifiedwindowframe(RowFrame, unboundedpreceding$(), currentrow$())) AS r#65], \
                [customer#13L], [price#14L ASC NULLS FIRST]", "computing window functions for each `customer`"),
            ("CometWindowGroupLimitExec", " [id#12L, price#14L], [price#14L ASC NULLS FIRST], Rank, 1, Final", "finding the first rows"),
            ("CometExplode", " explode(tags#15), [col#50L], false, [col#50L]", "unfolding lists"),
            ("CometProject", " [price#14L, region#48L], [price#14L, region#48L]", ""),
            ("CometNativeScan parquet spark_catalog.default.orders", "[id#12L] Batched: true, DataFilters: []", "reading `orders`"),
            ("CometIcebergNativeScan", " [id#83L, customer#84L], /ice/d/visits/metadata/v1.metadata.json, \
                IcebergScan(table=ice.d.visits, schemaId=0, snapshotId=3138401128666317352, branch=null", "reading `visits`"),
        ] {
            assert_eq!(shown(&[(name, rest)]).concat(), expected, "{name}{rest}");
        }
    }

    #[test]
    #[rustfmt::skip]
    fn an_unknown_or_missing_key_is_not_guessed() {
        for (name, rest, expected) in [
            ("TurboHashAggregate", " [sum#1L], [id#2L]", "grouping"),
            ("CometHashAggregate", " [customer#13L, sum#24L], [Final], [cust", "grouping"),
            ("CometFilter", " [customer#13L, pri", "filtering"),
            ("WindowGroupLimit", " [price#225L ASC NULLS FIRST], rank(price#225L), 1, Final", "finding the first rows"),
        ] {
            assert_eq!(shown(&[(name, rest)]), [expected]);
        }
    }

    #[test]
    fn a_sort_that_only_serves_a_join_is_not_shown() {
        let plan = [
            ("SortMergeJoin(skew=true)", " [id#1L], [id#2L], Inner"),
            ("CometColumnarToRow", ""),
            ("CometSort", " [id#1L], [id#1L ASC NULLS FIRST]"),
        ];
        let join = "joining two inputs on `id` sort-merge join (inner)";
        assert_eq!(shown(&plan), [join]);
    }

    #[test]
    fn the_order_by_of_an_insert_is_shown() {
        let sort = ("Sort", " [id#1L ASC NULLS FIRST], true, 0");
        let shown = shown(&[("WriteFiles", ""), sort]);
        assert_eq!(shown.last().unwrap(), "sorting by `id`");
    }

    #[test]
    fn a_value_in_the_filter_of_a_scan_is_not_taken_for_a_column() {
        let scan = "CometIcebergNativeScan /v1.json, IcebergScan(table=d.t, filters=p = '[x]')";
        assert_eq!(super::columns(scan), None);
    }
}
