//! The output of a change that comes with warnings.

use chrono::{DateTime, Utc};
use serde::Serialize;

use crate::output::{Page, Printable};

/// What a command has changed. People only see the warnings.
#[derive(Serialize)]
pub(super) struct Warned<T> {
    #[serde(flatten)]
    pub(super) subject: T,
    pub(super) warnings: Vec<String>,
}

impl<T: Serialize> Printable for Warned<T> {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        self.warnings.iter().fold(Page::default(), Page::line)
    }
}
