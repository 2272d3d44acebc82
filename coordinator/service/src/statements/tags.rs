//! The tags that clients give their statements.

use libra_api::FieldError;

const MAX_TAGS: usize = 16;
const MAX_TAG_CHARS: usize = 64;

/// Fails if there are too many tags, or if a tag is empty or too long.
pub(crate) fn check_tags(tags: &[String]) -> Result<(), FieldError> {
    let is_tag = |tag: &String| (1..=MAX_TAG_CHARS).contains(&tag.chars().count());
    if tags.len() <= MAX_TAGS && tags.iter().all(is_tag) {
        return Ok(());
    }
    let allowed = format!("at most {MAX_TAGS} texts of 1 to {MAX_TAG_CHARS} characters");
    Err(FieldError::new("tags", tags.join(", "), allowed))
}

/// Adds a tag that Libra has made, cut to the allowed length. Does nothing if the list is full.
pub(crate) fn add_tag(tags: &mut Vec<String>, tag: &str) {
    let tag: String = tag.chars().take(MAX_TAG_CHARS).collect();
    if tags.len() < MAX_TAGS && !tags.contains(&tag) {
        tags.push(tag);
    }
}
