//! Errors in a configuration.

use std::fmt;
use std::path::PathBuf;

use thiserror::Error;

/// Where a value of the configuration comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// The default of the key.
    Default,
    /// A file.
    File {
        path: PathBuf,
        /// Number of the line, from 1. `None` = unknown.
        line: Option<u64>,
    },
    /// The environment variable with this name.
    Environment(String),
    /// `--set` on the command line.
    Set,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File {
                path,
                line: Some(line),
            } => write!(f, "{}:{line}", path.display()),
            Self::File { path, line: None } => write!(f, "{}", path.display()),
            Self::Environment(name) => write!(f, "environment variable {name}"),
            Self::Set => f.write_str("--set"),
        }
    }
}

/// A mistake in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidValue {
    pub origin: Origin,
    /// The key, as it was written.
    pub key: String,
    /// Describes the problem, with the value and what is allowed instead.
    pub problem: String,
}

impl fmt::Display for InvalidValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.origin)?;
        if !self.key.is_empty() {
            write!(f, "{}: ", self.key)?;
        }
        f.write_str(&self.problem)
    }
}

/// A configuration that cannot be used.
#[derive(Debug, Error)]
pub enum ConfigError {
    /// The configuration file cannot be read.
    #[error("cannot read the configuration {}", path.display())]
    Unreadable {
        path: PathBuf,
        source: std::io::Error,
    },
    /// The configuration file is too long.
    #[error("{} is {size} bytes long; allowed: {allowed}", path.display())]
    TooLong {
        path: PathBuf,
        /// Length of the file, in bytes.
        size: u64,
        /// Maximum length, in bytes.
        allowed: u64,
    },
    /// All mistakes in the configuration.
    #[error("{}", list(mistakes))]
    Mistakes {
        /// The list is never empty.
        mistakes: Vec<InvalidValue>,
    },
}

/// Maximum number of mistakes in one message.
const MAX_SHOWN: usize = 20;

fn list(mistakes: &[InvalidValue]) -> String {
    if let [only] = mistakes {
        return only.to_string();
    }
    let mut text = format!("{} errors in the configuration", mistakes.len());
    for mistake in mistakes.iter().take(MAX_SHOWN) {
        text.push_str("\n  ");
        text.push_str(&mistake.to_string());
    }
    if mistakes.len() > MAX_SHOWN {
        text.push_str("\n  …");
    }
    text
}
