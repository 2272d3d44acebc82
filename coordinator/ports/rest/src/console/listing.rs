//! A search field and pages for lists.

use http::Uri;
use maud::{Markup, html};

use super::query::with_parameters;
use crate::extract::Query;

/// Number of rows of a list on one page.
pub(super) const PAGE_ROWS: usize = 100;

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
        let search = query.text("search");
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
        html! { section { (table(self.rows(rows))) } (self.links(uri, noun, rows.len())) }
    }

    /// Index of the first row that the request asks for.
    pub(super) fn offset(&self) -> usize {
        self.page * PAGE_ROWS
    }

    /// The rows of this page, or of the last page if the list is shorter.
    pub(super) fn rows<'a, T>(&self, all: &'a [T]) -> &'a [T] {
        all.chunks(PAGE_ROWS)
            .take(self.page + 1)
            .next_back()
            .unwrap_or_default()
    }

    /// Links to the previous and the next page of a list with `total` rows.
    pub(super) fn links(&self, uri: &Uri, noun: &str, total: usize) -> Markup {
        let page = self.page.min(total.saturating_sub(1) / PAGE_ROWS);
        let (start, end) = (page * PAGE_ROWS, total.min((page + 1) * PAGE_ROWS));
        let link = |page: usize| with_parameters(uri, &[("page", &(page + 1).to_string())]);
        html! {
            @if total > PAGE_ROWS {
                nav.pages aria-label={ "More " (noun) } {
                    @if page > 0 { a href=(link(page - 1)) { "Previous" } }
                    span.muted { (start + 1) " to " (end) " of " (total) " " (noun) }
                    @if end < total { a href=(link(page + 1)) { "Next" } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_after_the_end_shows_the_last_page() {
        let all: Vec<usize> = (0..250).collect();
        for (page, rows, text) in [
            (0, 0..100, "1 to 100 of 250"),
            (2, 200..250, "201 to 250"),
            (9, 200..250, "201 to 250"),
        ] {
            let listing = Listing {
                page,
                ..Listing::default()
            };
            assert_eq!(listing.rows(&all), &all[rows]);
            assert!(listing.rows(&all[..0]).is_empty());
            let links = listing
                .links(&Uri::default(), "rows", all.len())
                .into_string();
            assert!(links.contains(text), "{links}");
            assert_eq!(links.contains("Next"), page == 0, "{links}");
        }
    }
}
