//! Reads the log lines that Spark prints.
//!
//! PURE: no runtime, no clock, no file.

/// The text after `mark` in the last line that contains `mark`.
pub(super) fn last_after<'a>(log: &'a str, mark: &str) -> Option<&'a str> {
    let mut lines = log.lines().rev();
    let (_, rest) = lines.find_map(|line| line.split_once(mark))?;
    Some(rest)
}

/// The best explanation of a failure in Spark's log; empty if the log is empty.
pub(super) fn reason(log: &str) -> String {
    const STATE: &str = "State of driver";
    // In Spark's log, an explanation follows each of these marks. The marks of better explanations come first.
    const MARKS: [&str; 7] = [
        "Caused by: ",
        "Failing this attempt.Diagnostics: ",
        "Exception in thread \"main\" ",
        "Exception from cluster was: ",
        "Error: ",
        " ERROR ",
        STATE,
    ];
    let marked = MARKS.iter().find_map(|mark| {
        let rest = last_after(log, mark)?;
        let is_state = *mark == STATE;
        Some(format!(
            "{}{rest}",
            if is_state { "the driver" } else { "" }
        ))
    });
    let last = || log.lines().rev().find(|line| !line.trim().is_empty());
    let reason = marked.or_else(|| last().map(str::to_owned));
    let reason = reason.unwrap_or_default();
    reason.trim().chars().take(1_000).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failure_reason_is_the_most_specific_log_line() {
        for (log, expected) in [
            ("", ""),
            (
                "Failing this attempt.Diagnostics: No space\nException in thread \"main\" failed status",
                "No space",
            ),
            ("a\n\nlast words\n\n", "last words"),
            (
                "Error: Master must start with yarn\nRun with --help",
                "Master must start with yarn",
            ),
            (
                "Exception in thread \"main\" org.a.SparkException: outer\n\tat x\nCaused by: no memory\n\tat y",
                "no memory",
            ),
            (
                "26/12/20 10:00:00 ERROR Client: refused\nINFO bye",
                "Client: refused",
            ),
        ] {
            assert_eq!(reason(log), expected, "{log}");
        }
    }
}
