//! Types for ids that several crates use.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

/// An id in an invalid format.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{value}` is no {what}: {allowed}")]
pub struct InvalidId {
    pub what: &'static str,
    pub value: String,
    pub allowed: &'static str,
}

macro_rules! number_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number_id!(
    /// The id of a coordinator, unique in its cluster; at least 1.
    NodeId
);
number_id!(
    /// The epoch of a session: a number that rises with each new owner and each new Spark server, and never falls
    /// (invariant I1 in `ARCHITECTURE.md`).
    Epoch
);

macro_rules! counted_id {
    ($(#[$doc:meta])* $name:ident, $prefix:literal, $what:literal, $allowed:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}{}", $prefix, self.0)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            fn from_str(value: &str) -> Result<Self, InvalidId> {
                let digits = value.strip_prefix($prefix);
                let digits = digits.filter(|it| it.bytes().all(|b| b.is_ascii_digit()));
                let number = digits.filter(|it| !it.starts_with('0'));
                let number = number.and_then(|it| it.parse().ok());
                number.map(Self).ok_or_else(|| InvalidId {
                    what: $what,
                    value: value.to_owned(),
                    allowed: $allowed,
                })
            }
        }
    };
}

counted_id!(
    /// The id of a statement, unique in the cluster. The registry numbers the statements from 1. Written as `job-1`.
    JobId,
    "job-",
    "job id",
    "`job-` and a number from 1 without leading zeros"
);
counted_id!(
    /// The id of a batch, unique in the cluster. The registry numbers the batches from 1. Written as `batch-1`.
    BatchId,
    "batch-",
    "batch id",
    "`batch-` and a number from 1 without leading zeros"
);

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident, $what:literal, $allowed:literal, $accepts:expr) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(String);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }

        impl FromStr for $name {
            type Err = InvalidId;

            fn from_str(value: &str) -> Result<Self, InvalidId> {
                let accepts: fn(&[u8]) -> bool = $accepts;
                if accepts(value.as_bytes()) {
                    Ok(Self(value.to_owned()))
                } else {
                    Err(InvalidId { what: $what, value: value.to_owned(), allowed: $allowed })
                }
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> Self {
                id.0
            }
        }
    };
}

fn is_label_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'@' | b'-')
}

text_id!(
    /// A session's id as users write it; case-sensitive.
    SessionId,
    "session id",
    "^[A-Za-z0-9][A-Za-z0-9._@-]{0,127}$",
    |bytes| {
        bytes.len() <= 128
            && bytes.first().is_some_and(u8::is_ascii_alphanumeric)
            && bytes.iter().all(|b| is_label_byte(*b))
    }
);

text_id!(
    /// The user of a session or a statement: a verified name if requests need a token, otherwise any name that the
    /// client gives.
    UserName,
    "user",
    "^[A-Za-z0-9._@-]{1,128}$",
    |bytes| (1..=128).contains(&bytes.len()) && bytes.iter().all(|b| is_label_byte(*b))
);

impl UserName {
    /// The name of [`Self::anonymous`].
    pub const ANONYMOUS: &str = "anonymous";

    /// The user of requests without a name.
    pub fn anonymous() -> Self {
        Self(Self::ANONYMOUS.to_owned())
    }
}

text_id!(
    /// A pool's name. The REST API, the admin API and allocation files allow the same names.
    PoolName,
    "pool name",
    "1 to 128 printable ASCII characters, no `/`, no leading or trailing space",
    |bytes| {
        (1..=128).contains(&bytes.len())
            && bytes.iter().all(|b| matches!(b, b' '..=b'~') && *b != b'/')
            && bytes.first() != Some(&b' ')
            && bytes.last() != Some(&b' ')
    }
);

text_id!(
    /// The name of a server group. It becomes a part of the names of pods and sessions.
    ServerGroupName,
    "server group name",
    "^[a-z][a-z0-9-]{0,23}$",
    |bytes| {
        bytes.len() <= 24
            && bytes.first().is_some_and(u8::is_ascii_lowercase)
            && bytes.iter().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    }
);

text_id!(
    /// The name of an uploaded file. Batches refer to it as `libra:{name}`.
    FileName,
    "file name",
    "1 to 255 bytes: letters, digits, spaces and `._-+@=~()&!'`; no `.`, `-` or space at the start, and no space at \
     the end",
    |bytes| {
        // The other characters have a meaning in URLs, in Hadoop's patterns, or in the lists of `spark-submit`.
        let is_allowed = |b: &u8| is_label_byte(*b) || b" +=~()&!'".contains(b) || !b.is_ascii();
        (1..=255).contains(&bytes.len())
            && bytes.first().is_some_and(|b| !b".- ".contains(b))
            && bytes.last() != Some(&b' ')
            && bytes.iter().all(is_allowed)
    }
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_ids_read_back_as_written() {
        assert_eq!("job-17".parse(), Ok(JobId(17)));
        assert_eq!(JobId(u64::MAX).to_string().parse(), Ok(JobId(u64::MAX)));
        for bad in [
            "",
            "17",
            "job-",
            "job-0",
            "job-01",
            "job-+1",
            "JOB-1",
            "job-18446744073709551616",
        ] {
            assert!(bad.parse::<JobId>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_session_id_is_rejected_if_too_long_or_unsafe() {
        let longest = "a".repeat(128);
        for good in [
            "default",
            "user-alice",
            "a",
            "9",
            "A.b_c@d-e",
            longest.as_str(),
        ] {
            assert!(good.parse::<SessionId>().is_ok(), "{good}");
        }
        let too_long = "a".repeat(129);
        for bad in [
            "",
            ".x",
            "-x",
            "a b",
            "a/b",
            "../x",
            "ä",
            too_long.as_str(),
            "a\n",
        ] {
            assert!(bad.parse::<SessionId>().is_err(), "{bad}");
        }
    }

    #[test]
    fn a_malformed_pool_name_is_rejected() {
        for (name, valid) in [
            ("default", true),
            ("high-priority", true),
            ("my pool", true),
            ("R&D <night>", true),
            ("", false),
            (" x", false),
            ("x ", false),
            ("a/b", false),
            ("a\n", false),
            ("ä", false),
        ] {
            assert_eq!(name.parse::<PoolName>().is_ok(), valid, "{name}");
        }
        assert!("p".repeat(128).parse::<PoolName>().is_ok());
        assert!("p".repeat(129).parse::<PoolName>().is_err());
    }
}
