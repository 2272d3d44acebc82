//! A search field and pages for lists that the service returns as a whole.

use http::Uri;
use maud::{Markup, html};

use super::query::with_parameters;
use crate::extract::Query;

const PAGE_ROWS: usize = 100;

/// The part of a list that a request asks for.
#[derive(Default)]
pub(super) struct Listing {
    search: String,
    /// Counted from 0.
    page: usize,
}

impl Listing {
    /// Reads the parameters `search` and `page`.
    pub(super) fn of(query: &mut Query) -> Self {
        let search: Option<String> = query.parsed("search", "any text");
        let page = query.number("page", &(1..=1_000_000), 1) - 1;
        Self {
            search: search.unwrap_or_default().trim().to_lowercase(),
            page: usize::try_from(page).unwrap_or_default(),
        }
    }

    /// Whether one of the texts of a row contains what is searched for.
    pub(super) fn matches<T: AsRef<str>>(&self, texts: impl IntoIterator<Item = T>) -> bool {
        texts
            .into_iter()
            .any(|it| it.as_ref().to_lowercase().contains(&self.search))
    }

    pub(super) fn search_form(&self, path: &str, hint: &str) -> Markup {
        html! {
            form.search method="get" action=(path) role="search" {
                label { "Search" input type="search" name="search" value=(self.search) placeholder=(hint); }
                button { "Search" }
            }
        }
    }

    /// Shows one page of `rows` with `table`, and links to the other pages. `noun` names the rows, in the plural.
    pub(super) fn show<T>(
        &self,
        uri: &Uri,
        noun: &str,
        rows: &[T],
        table: impl FnOnce(&[T]) -> Markup,
    ) -> Markup {
        if rows.is_empty() {
            return html! { p.empty { "No " (noun) @if !self.search.is_empty() { " match this search" } "." } };
        }
        let page = self.page.min((rows.len() - 1) / PAGE_ROWS);
        let (start, end) = (page * PAGE_ROWS, rows.len().min((page + 1) * PAGE_ROWS));
        let link = |page: usize| with_parameters(uri, &[("page", &(page + 1).to_string())]);
        html! {
            section { (table(&rows[start..end])) }
            @if rows.len() > PAGE_ROWS {
                nav.pages aria-label={ "More " (noun) } {
                    @if page > 0 { a href=(link(page - 1)) { "Previous" } }
                    span.muted { (start + 1) " to " (end) " of " (rows.len()) " " (noun) }
                    @if end < rows.len() { a href=(link(page + 1)) { "Next" } }
                }
            }
        }
    }
}
