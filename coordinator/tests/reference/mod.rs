//! Checks the files in `deploy` that are generated from the code.
//!
//! `LIBRA_TEST_RENEW=1 tests/run only ^reference::` rewrites them. In a Markdown page, only
//! the parts between `<!-- generated: NAME -->` and `<!-- end -->` are generated.
#![expect(clippy::unwrap_used, clippy::expect_used, reason = "tests")]

mod cli;
mod configuration;
mod errors;
mod system_tables;

use std::path::{Path, PathBuf};

const RENEW: &str = "LIBRA_TEST_RENEW";

fn path_of(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(file)
}

fn read(file: &str) -> String {
    std::fs::read_to_string(path_of(file)).unwrap()
}

/// Fails unless the file has this content. With [`RENEW`], writes the content instead.
fn check_file(file: &str, expected: &str) {
    if read(file) == expected {
        return;
    }
    assert!(
        std::env::var_os(RENEW).is_some(),
        "{file} differs from the code. Run: {RENEW}=1 tests/run only ^reference::"
    );
    std::fs::write(path_of(file), expected).unwrap();
}

/// Like [`check_file`], for the generated parts of a page. Each part has a name and a content.
fn check_page(file: &str, parts: &[(&str, String)]) {
    let mut page = read(file);
    for (name, content) in parts {
        let marker = format!("<!-- generated: {name} -->");
        let start = page.find(&marker).expect(&marker) + marker.len();
        let end = start + page[start..].find("<!-- end -->").expect(name);
        page.replace_range(start..end, &format!("\n\n{}\n\n", content.trim()));
    }
    check_file(file, &page);
}

fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.replace('|', "\\|").replace('\n', " "));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

/// Turns a help text into Markdown with a final period. Only its backticks count as markup.
fn sentence(text: &str) -> String {
    let mut markdown = String::new();
    let mut is_code = false;
    for letter in text.trim().trim_end_matches('.').chars() {
        is_code ^= letter == '`';
        if !is_code && matches!(letter, '<' | '*' | '\\') {
            markdown.push('\\');
        }
        markdown.push(letter);
    }
    markdown + "."
}
