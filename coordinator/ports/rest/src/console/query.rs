//! Query parameters of pages. Forms also send empty fields, which are ignored here.

use http::Uri;

use crate::extract::Query;

/// Parses the query of a form. Ignores empty values.
pub(super) fn of_form(uri: &Uri, known: &[&str]) -> Query {
    let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let given = pairs.filter(|(_, value)| !value.is_empty());
    Query::of_pairs(given, known)
}

/// The query of `uri` with changed parameters. An empty value removes a parameter.
pub(super) fn with_parameters(uri: &Uri, changes: &[(&str, &str)]) -> String {
    let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
    let is_changed = |name: &str| changes.iter().any(|(changed, _)| *changed == name);
    let kept = pairs.filter(|(name, value)| !value.is_empty() && !is_changed(name));
    let mut query = form_urlencoded::Serializer::new(String::new());
    query.extend_pairs(kept);
    query.extend_pairs(changes.iter().filter(|(_, value)| !value.is_empty()));
    format!("?{}", query.finish())
}

/// Returns the path of the page that lists the statements that meet the given condition.
pub(super) fn statements_with(condition: &str, value: &str) -> String {
    path_with("/statements", condition, value)
}

/// A path with one query parameter.
pub(super) fn path_with(path: &str, parameter: &str, value: &str) -> String {
    let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
    format!("{path}?{parameter}={value}")
}
