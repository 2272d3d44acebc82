//! Results of the checkers.

use std::fmt;

/// The outcome of a check, or of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Verdict {
    /// All guarantees held, and there was enough evidence.
    #[default]
    Pass,
    /// A guarantee was broken.
    Violated,
    /// There was not enough evidence. Holds the reason.
    Unknown(String),
}

impl Verdict {
    /// Exit code of a program with this verdict.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Violated => 1,
            Self::Unknown(_) => 2,
        }
    }

    /// Combines two verdicts. `Violated` outweighs `Unknown`, which outweighs `Pass`.
    #[must_use]
    pub fn and(self, other: &Self) -> Self {
        match (&self, other) {
            (Self::Violated, _) | (_, Self::Pass) => self,
            (_, Self::Violated) | (Self::Pass, Self::Unknown(_)) => other.clone(),
            (Self::Unknown(one), Self::Unknown(two)) => Self::Unknown(format!("{one}; {two}")),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pass => f.write_str("pass"),
            Self::Violated => f.write_str("VIOLATED"),
            Self::Unknown(why) => write!(f, "UNKNOWN, which is no pass: {why}"),
        }
    }
}

/// Kinds of violations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// An acknowledged statement was not found or has not ended.
    Lost,
    /// A statement ran more than once, or exists more than once.
    Doubled,
    /// A state or an epoch went backwards.
    Back,
    /// A session had two owners in one epoch, or an old owner still had an effect.
    Owners,
    /// A statement did not end as expected.
    WrongEnd,
    /// The written rows do not match the reported state.
    Written,
    /// A result is wrong, or changed between two reads.
    Bytes,
    /// More ran at once than there are slots, or a slot was leaked.
    Slots,
    /// A pool did not get its share of the slots.
    Share,
    /// An Idempotency-Key created more than one statement.
    Key,
    /// A statement exists although its submit was refused.
    Phantom,
    /// A read is not linearizable.
    Stale,
    /// At the end of the run, nodes have different registries or do not respond.
    Differs,
    /// Sessions did not recover in time.
    Never,
    /// A client got a response that it should never get.
    Odd,
}

/// One broken guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub class: Class,
    /// The job id of the statement, if known.
    pub job: Option<String>,
    /// Describes the violation.
    pub text: String,
}

impl Violation {
    pub(super) fn new(class: Class, job: Option<&str>, text: impl Into<String>) -> Self {
        Self {
            class,
            job: job.map(str::to_owned),
            text: text.into(),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let job = self.job.as_deref().unwrap_or("-");
        write!(f, "{:?} {job}: {}", self.class, self.text)
    }
}

/// Result of one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) verdict: Verdict,
    pub(crate) violations: Vec<Violation>,
}

impl Finding {
    pub(super) fn of(violations: Vec<Violation>) -> Self {
        let verdict = if violations.is_empty() {
            Verdict::Pass
        } else {
            Verdict::Violated
        };
        Self {
            verdict,
            violations,
        }
    }

    /// Changes `Pass` to `Unknown` if `unseen`, that is, without enough evidence.
    pub(super) fn unless(mut self, unseen: bool, why: impl Into<String>) -> Self {
        if unseen && self.verdict == Verdict::Pass {
            self.verdict = Verdict::Unknown(why.into());
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn combining_two_verdicts_returns_the_worse_verdict() {
        let unknown = || Verdict::Unknown("x".to_owned());
        assert_eq!(Verdict::Pass.and(&Verdict::Pass), Verdict::Pass);
        assert_eq!(Verdict::Pass.and(&unknown()), unknown());
        assert_eq!(unknown().and(&Verdict::Pass), unknown());
        assert_eq!(unknown().and(&Verdict::Violated), Verdict::Violated);
        assert_eq!(Verdict::Violated.and(&unknown()), Verdict::Violated);
        let codes = [Verdict::Pass, Verdict::Violated, unknown()].map(|v| v.exit_code());
        assert_eq!(codes, [0, 1, 2]);
    }
}
