//! The causes of an error, for clients that show only a text.

use crate::registry::command::Kind;
use crate::registry::{Command, StatementError};
use crate::secrets::REDACTED;

/// Maximum length of the message of a root cause in a short text, in bytes.
const MAX_SHORT_BYTES: usize = 500;

/// Appends a line `Caused by: TYPE: MESSAGE` for each type and message. Wrappers often quote their cause, so a cause
/// that the text already has is left out.
pub fn with_causes<'a>(text: &str, causes: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut text = text.to_owned();
    for (class, message) in causes {
        let cause = match message {
            "" | REDACTED => class.to_owned(),
            _ => format!("{class}: {message}"),
        };
        if !text.contains(&cause) {
            text = format!("{}\nCaused by: {cause}", text.trim_end());
        }
    }
    text
}

impl StatementError {
    /// Appends all causes to a text about this error.
    pub fn with_causes(&self, text: &str) -> String {
        let causes = self.causes.iter();
        with_causes(text, causes.map(|it| (&*it.r#type, &*it.message)))
    }

    /// Appends only the beginning of the innermost cause. Clients of gRPC refuse a status of more than a few KiB.
    pub fn with_root_cause(&self, text: &str) -> String {
        let root = self.causes.last().map(|it| {
            let end = it.message.floor_char_boundary(MAX_SHORT_BYTES);
            (&*it.r#type, &it.message[..end])
        });
        with_causes(text, root)
    }
}

impl Command {
    /// Returns the command without its error's causes, as an older node decodes it. `None` if it has no error.
    pub fn without_causes(&self) -> Option<Self> {
        let has_error = match self.kind.as_ref()? {
            Kind::Finish(it) => it.error.is_some(),
            Kind::Submit(it) => it.failed.is_some(),
            Kind::FailSession(_) | Kind::EndServer(_) | Kind::EndBatch(_) => true,
            _ => false,
        };
        let mut command = has_error.then(|| self.clone())?;
        match command.kind.as_mut()? {
            Kind::Finish(it) => it.error.as_mut()?.causes.clear(),
            Kind::Submit(it) => it.failed.as_mut()?.causes.clear(),
            Kind::FailSession(it) => it.error.as_mut()?.causes.clear(),
            Kind::EndServer(it) => it.error.as_mut()?.causes.clear(),
            Kind::EndBatch(it) => it.error.as_mut()?.causes.clear(),
            _ => {}
        }
        Some(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::ErrorCause;

    #[test]
    fn a_text_names_each_cause_once() {
        let causes = [
            ("Wrapper", "Io: gone"),
            ("Io", "gone"),
            ("Hidden", REDACTED),
            ("Null", ""),
        ];
        assert_eq!(
            with_causes("failed\n", causes),
            "failed\nCaused by: Wrapper: Io: gone\nCaused by: Hidden\nCaused by: Null"
        );
    }

    #[test]
    fn a_short_text_has_the_beginning_of_the_root_cause() {
        let cause = |class: &str| ErrorCause {
            r#type: class.to_owned(),
            message: "€".repeat(1_000),
        };
        let error = StatementError {
            causes: vec![cause("Outer"), cause("Root")],
            ..StatementError::default()
        };
        let expected = format!("failed\nCaused by: Root: {}", "€".repeat(166));
        assert_eq!(error.with_root_cause("failed"), expected);
    }
}
