//! Finds the edited fields of a form.
//!
//! For each field, a form also has a hidden field with the original value. Only edited fields are changed, so that two
//! people can change different fields at the same time.

use maud::{Markup, html};

/// Name prefix of the hidden fields.
const ORIGINAL_PREFIX: &str = "was.";

/// The hidden field with the original value of the field `name`.
pub(super) fn original_value(name: &str, value: &str) -> Markup {
    html! { input type="hidden" name={ (ORIGINAL_PREFIX) (name) } value=(value); }
}

/// The edited fields, with their new values.
pub(super) fn edited_fields(fields: Vec<(String, String)>) -> Vec<(String, String)> {
    let before = fields.iter().filter_map(|(name, value)| {
        let name = name.strip_prefix(ORIGINAL_PREFIX)?;
        Some((name.to_owned(), value.clone()))
    });
    let before: Vec<(String, String)> = before.collect();
    let is_new =
        |field: &(String, String)| !field.0.starts_with(ORIGINAL_PREFIX) && !before.contains(field);
    fields.into_iter().filter(is_new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_form_fields_count_as_edited() {
        let fields = |text: &str| -> Vec<(String, String)> {
            let pairs = form_urlencoded::parse(text.as_bytes());
            pairs.into_owned().collect()
        };
        for (sent, expected) in [
            ("weight=3&was.weight=3&most=&was.most=", ""),
            ("weight=5&was.weight=3&most=&was.most=7", "weight=5&most="),
            ("weight=5", "weight=5"),
        ] {
            assert_eq!(edited_fields(fields(sent)), fields(expected), "{sent}");
        }
    }
}
