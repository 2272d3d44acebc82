//! The tags that clients give their statements.

use libra_api::FieldError;
use libra_proto::types::{PARENT_TAG, ParentRun};

const MAX_TAGS: usize = 16;
const MAX_TAG_CHARS: usize = 64;

/// Fails if there are too many tags, if a tag is empty or too long, or if the parent run for lineage is not clear.
pub(crate) fn check_tags(tags: &[String]) -> Result<(), FieldError> {
    let mut parents = tags.iter().filter(|it| it.starts_with(PARENT_TAG));
    let parent = parents.next();
    let malformed = parent.filter(|it| ParentRun::of_tag(it).is_none());
    if let Some(tag) = malformed.or(parents.find(|it| Some(*it) != parent)) {
        let allowed = format!("one tag {}", ParentRun::FORM);
        return Err(FieldError::new("tags", tag.clone(), allowed));
    }
    let is_tag =
        |tag: &String| Some(tag) == parent || (1..=MAX_TAG_CHARS).contains(&tag.chars().count());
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
