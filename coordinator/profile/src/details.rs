//! The condition of a filter and the strategy of a join. PURE: no runtime, no clock.
//!
//! Spark copies values into a plan that its reader may not know: from views, variables, settings and secrets. Its
//! descriptions do not mark them. So a condition or a key shows only words that are known to be harmless.

use std::collections::BTreeSet;

use super::description;

/// Words that Spark writes into conditions by itself.
const SPARKS_WORDS: &str = "and or not in inset is null isnotnull isnull true false case when then else end if like \
    rlike startswith endswith contains coalesce cast as int bigint double decimal string date timestamp some none \
    subquery scalar id might_contain xxhash64 knownfloatingpointnormalized normalizenanandzero";
const OPERATORS: [&str; 11] = ["=", "<", ">", "<=", ">=", "<=>", "+", "-", "*", "/", "%"];
const SEPARATORS: [char; 6] = [' ', ',', '(', ')', '[', ']'];

/// An operator's name, its strategy, and what that means.
const STRATEGIES: [(&str, &str, &str); 5] = [
    (
        "BroadcastHashJoin",
        "broadcast hash join",
        "one side is copied to all executors",
    ),
    (
        "SortMergeJoin",
        "sort-merge join",
        "both sides are split by key and sorted",
    ),
    (
        "ShuffledHashJoin",
        "shuffled hash join",
        "both sides are split by key, and one is kept in memory",
    ),
    (
        "BroadcastNestedLoopJoin",
        "nested loop join",
        "one side is copied to all executors, and there is no join key",
    ),
    (
        "CartesianProduct",
        "Cartesian product",
        "each row is paired with every row of the other side",
    ),
];
const JOIN_TYPES: [(&str, &str); 7] = [
    ("Inner", "inner"),
    ("LeftOuter", "left outer"),
    ("RightOuter", "right outer"),
    ("FullOuter", "full outer"),
    ("LeftSemi", "semi"),
    ("LeftAnti", "anti"),
    ("Cross", "cross"),
];

/// The words that a condition may show, in lower case.
#[derive(Debug)]
pub(super) struct VisibleWords(BTreeSet<String>);

impl VisibleWords {
    /// `text` is the statement without its secrets. `columns` has the lists of the columns that it reads.
    pub(super) fn new(text: &str, columns: &[String]) -> Self {
        Self(
            words(text)
                .chain(words(SPARKS_WORDS))
                .chain(columns.iter().flat_map(|list| words(list)))
                .collect(),
        )
    }

    /// Replaces the terms of an expression that are not visible.
    pub(super) fn mask(&self, condition: &str) -> String {
        let mut masked = String::new();
        for piece in condition.split_inclusive(SEPARATORS) {
            let (term, separator) = piece.split_at(piece.trim_end_matches(SEPARATORS).len());
            masked.push_str(if self.allows(term) { term } else { "…" });
            masked.push_str(separator);
        }
        masked.replace('`', "'")
    }

    fn allows(&self, term: &str) -> bool {
        // Spark pads decimals and times with zeros: 9.5 becomes 9.50.
        let is_padded = |word: &str| {
            let short = word.trim_end_matches('0');
            short.is_empty() || (term.ends_with(&format!(".{word}")) && self.0.contains(short))
        };
        let mut words = words(term).peekable();
        if words.peek().is_none() {
            return term.is_empty() || OPERATORS.contains(&term);
        }
        words.all(|word| self.0.contains(&word) || is_padded(&word))
    }
}

fn words(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.filter(|it| !it.is_empty()).map(str::to_lowercase)
}

/// The strategy of a join. `None` for other operators.
pub(super) fn strategy(operator: &str, description: &str) -> Option<String> {
    let spark_name = description::spark_name(operator);
    let (_, name, meaning) = STRATEGIES.iter().find(|it| spark_name == it.0)?;
    let arguments = description.trim_start_matches(operator);
    let mut parts = arguments.trim_start().split(", ");
    let kind = parts.find_map(|part| JOIN_TYPES.iter().find(|it| it.0 == part));
    let kind = kind.map(|it| format!(" ({})", it.1)).unwrap_or_default();
    Some(format!("{name}{kind}: {meaning}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn predicate_values_are_masked_unless_they_appear_in_the_sql() {
        let text = "SELECT * FROM v WHERE Price > 9.5 AND day = '2026-01-31' AND pin = my_pin";
        let visible = VisibleWords::new(text, &[]);
        for (condition, shown) in [
            ("(isnotnull(price) AND (price > 9.50))", None),
            ("(day = 2026-01-31 00:00:00)", None),
            ("(pin = open sesame)", Some("(pin = … …)")),
            ("pin IN (900,4711,$!?)", Some("pin IN (…,…,…)")),
            ("(day = 2026-02-31)", Some("(day = …)")),
        ] {
            assert_eq!(visible.mask(condition), shown.unwrap_or(condition));
        }
    }
}
