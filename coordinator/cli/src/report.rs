//! Reports why a command failed.

use std::error::Error;
use std::fmt;
use std::process::ExitCode;

use super::tell;

/// A failed command: error message and exit code.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    code: u8,
    message: String,
}

impl Failure {
    /// The message contains the error and all its sources.
    pub fn new(code: u8, error: &dyn Error) -> Self {
        Self {
            code,
            message: chain(error),
        }
    }

    /// Like [`Self::new`], with advice on a second line.
    pub fn with_advice(code: u8, error: &dyn Error, next: Option<&str>) -> Self {
        let mut failure = Self::new(code, error);
        if let Some(next) = next {
            failure.message.push_str("\n  next: ");
            failure.message.push_str(next);
        }
        failure
    }

    /// A failure without a message, for commands that have already printed their output.
    pub fn silent(code: u8) -> Self {
        Self {
            code,
            message: String::new(),
        }
    }

    /// Prints the message to standard error, and returns the exit code.
    pub fn report(&self) -> ExitCode {
        if !self.message.is_empty() {
            tell(&format!("libra: {}", self.message));
        }
        ExitCode::from(self.code)
    }
}

/// Returns the message of the innermost error, usually that of the operating system.
pub(crate) fn innermost(error: &dyn Error) -> String {
    error.source().map_or_else(|| error.to_string(), innermost)
}

/// Joins the error and its sources with colons. Skips a source if the text so far already ends with its message.
pub(crate) fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let next = error.to_string();
        if !text.ends_with(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        source = error.source();
    }
    text
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn a_failure_message_includes_the_error_source_chain() {
        #[derive(Debug, thiserror::Error)]
        #[error("cannot read the file x.yml")]
        struct Unreadable(#[source] io::Error);
        let e = Unreadable(io::Error::other("no such luck"));
        let failure = Failure::new(2, &e);
        assert_eq!(failure.message, "cannot read the file x.yml: no such luck");
    }
}
