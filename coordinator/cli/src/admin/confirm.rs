//! Asks for confirmation before a command that cannot be undone.

use std::io::{self, BufRead as _, IsTerminal as _, Write as _};

use super::error::AdminError;

/// Asks for confirmation on the terminal, unless `yes` is set. `action` is a verb phrase such as `drain node 1`.
/// `consequence` is a sentence about the effects; it may be empty. Returns an error if the user declines, or if there
/// is no terminal.
pub(super) fn confirm(yes: bool, action: &str, consequence: &str) -> Result<(), AdminError> {
    if yes {
        return Ok(());
    }
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        let action = action.to_owned();
        return Err(AdminError::NoTerminal { action });
    }
    let mut err = io::stderr().lock();
    let written = write!(err, "{}", question(action, consequence)).and_then(|()| err.flush());
    written.map_err(AdminError::Output)?;
    let mut answer = String::new();
    let read = io::stdin().lock().read_line(&mut answer);
    if read.is_ok() && means_yes(&answer) {
        Ok(())
    } else {
        Err(AdminError::Declined)
    }
}

fn question(action: &str, consequence: &str) -> String {
    let mut letters = action.chars();
    let first = letters.next().map(|first| first.to_ascii_uppercase());
    let action: String = first.into_iter().chain(letters).collect();
    let gap = if consequence.is_empty() { "" } else { "\n" };
    format!("{consequence}{gap}{action}? [y/N] ")
}

fn means_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_y_or_yes_confirms() {
        for (answer, yes) in [
            ("y\n", true),
            ("YES\n", true),
            ("\n", false),
            ("", false),
            ("n\n", false),
            ("yep\n", false),
        ] {
            assert_eq!(means_yes(answer), yes, "{answer:?}");
        }
    }

    #[test]
    fn the_prompt_shows_the_consequence_before_the_question() {
        assert_eq!(
            question("close session x", "2 running statements are cancelled."),
            "2 running statements are cancelled.\nClose session x? [y/N] "
        );
        assert_eq!(question("drain node 1", ""), "Drain node 1? [y/N] ");
    }
}
