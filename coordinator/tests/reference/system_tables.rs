//! `deploy/docs/system-tables.md`, from the file that gives the plug-in its columns.

use super::{check_page, read, table};

const COLUMNS: &str =
    "coordinator/spark-plugin/src/main/resources/org/libra/spark/catalog/system/columns.txt";

/// Takes a table's part of the file, without the first bracket.
fn section(text: &str) -> String {
    let mut lines = text.trim().lines();
    let (name, comment) = lines.next().unwrap().split_once("] ").unwrap();
    let (always_null, described): (Vec<_>, Vec<_>) = lines.partition(|it| it.starts_with("+ "));
    let rows = described.into_iter().map(|line| {
        let (column, rest) = line.split_once(' ').unwrap();
        let (kind, meaning) = rest.trim_start().split_once(' ').unwrap();
        [
            format!("`{column}`"),
            format!("`{kind}`"),
            meaning.trim_start().to_owned(),
        ]
    });
    let name = name
        .strip_prefix("system.")
        .map_or(name.to_owned(), |it| format!("libra.system.{it}"));
    let mut text = format!("### {name}\n\n{comment}\n\n");
    text += &table(["Column", "Type", "Meaning"], rows);
    let names = always_null.iter().flat_map(|line| line.split(' ').skip(1));
    let names = Vec::from_iter(names.map(|it| format!("`{}`", it.trim_end_matches(":int"))));
    if !names.is_empty() {
        text += &format!("\nAlways NULL: {}.\n", names.join(", "));
    }
    text
}

#[test]
fn the_page_of_system_tables_has_every_column() {
    let sections = Vec::from_iter(read(COLUMNS).split("\n[").skip(1).map(section));
    check_page(
        "deploy/docs/system-tables.md",
        &[("columns", sections.join("\n"))],
    );
}
