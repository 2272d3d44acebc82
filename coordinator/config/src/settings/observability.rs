//! The sections for the audit log, lineage, the log and traces.

use std::path::PathBuf;

use libra_config_derive::Section;
use libra_proto::secrets;

use super::security::Secret;
use crate::parse::{Allowed, collector, path, ratio, some, text, word};

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.audit")]
pub struct Audit {
    /// Audit log file, with one JSON line per statement, change and refusal; unset = no audit log.
    #[key(one = some(path))]
    pub file: Option<PathBuf>,
    /// SQL text in the audit log: redacted (without literals), full (only secrets are hidden) or none.
    #[key(default = "redacted", one = |v| word(v, &AUDITED_SQL))]
    pub sql: AuditedSql,
}

/// How much of a statement's text the audit log contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AuditedSql {
    /// The text without its string and number literals.
    #[default]
    Redacted,
    Full,
    None,
}

impl AuditedSql {
    /// What the audit log and lineage show of a statement's text.
    pub fn of(self, code: &str) -> Option<String> {
        match self {
            Self::Redacted => Some(secrets::without_values(code)),
            Self::Full => Some(secrets::redact(code).into_owned()),
            Self::None => None,
        }
    }
}

const AUDITED_SQL: [(&str, AuditedSql); 3] = [
    ("redacted", AuditedSql::Redacted),
    ("full", AuditedSql::Full),
    ("none", AuditedSql::None),
];

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.lineage")]
pub struct Lineage {
    /// Receiver of OpenLineage events, such as `http://marquez:5000`; unset = no lineage.
    ///
    /// The whole URL of the endpoint.
    #[key(one = some(lineage_endpoint))]
    pub url: Option<String>,
    /// Namespace of the jobs in OpenLineage events.
    #[key(default = "libra", one = text)]
    pub namespace: String,
    /// Bearer token for the receiver; prefer the variable LIBRA_LINEAGE_API_KEY.
    #[key(one = some(api_key))]
    pub api_key: Option<Secret>,
}

/// Checks the URL of a receiver. Without a path, it gets the default path of OpenLineage's clients.
fn lineage_endpoint(url: &str) -> Result<String, Allowed> {
    let uri = url.parse::<http::Uri>().ok().filter(|uri| {
        let has_host = uri.host().is_some_and(|it| !it.is_empty());
        has_host && matches!(uri.scheme_str(), Some("http" | "https"))
    });
    // The URL is shown in the log, so it must have no place for a secret.
    match uri.filter(|_| !url.contains(['@', '?', '#'])) {
        Some(uri) if uri.path() == "/" => {
            Ok(format!("{}/api/v1/lineage", url.trim_end_matches('/')))
        }
        Some(_) => Ok(url.to_owned()),
        None => Err("`http://host:port` or `https://host:port`, with or without a path, but without a user or a query".to_owned()),
    }
}

fn api_key(key: &str) -> Result<Secret, Allowed> {
    let fits_header = !key.is_empty() && key.bytes().all(|it| it.is_ascii_graphic());
    let key = fits_header.then(|| Secret::new(key));
    key.ok_or_else(|| "ASCII characters without spaces".to_owned())
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.log")]
pub struct Log {
    /// Log format: text, or json with one object per line.
    #[key(default = "text", one = |v| word(v, &[("text", LogFormat::Text), ("json", LogFormat::Json)]))]
    pub format: LogFormat,
    /// Log level (error, warn, info, debug or trace), and overrides as module=level, separated by commas.
    #[key(default = "info,ractor=warn,openraft=error,sled=warn", one = log_level)]
    pub level: String,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// Readable text.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.telemetry")]
pub struct Telemetry {
    /// Trace collector (OTLP over gRPC), such as `http://127.0.0.1:4317`; unset = no traces.
    #[key(one = some(collector))]
    pub otlp_endpoint: Option<String>,
    /// Share of traces that are kept, 0 to 1; a request's traceparent header overrides it.
    ///
    /// The field holds the configured value in thousandths: 0.1 is stored as 100.
    #[key(name = "sampling-ratio", default = "1", one = ratio)]
    pub sampled_in_1000: u16,
}

/// Checks the filter directives in `libra.log.level`, and returns them unchanged.
fn log_level(text: &str) -> Result<String, Allowed> {
    let allowed = || {
        "a level (error, warn, info, debug, trace, off), and module=level, separated by commas"
            .to_owned()
    };
    let is_level = |word: &str| {
        ["off", "error", "warn", "info", "debug", "trace"]
            .iter()
            .any(|level| level.eq_ignore_ascii_case(word))
    };
    // `tracing` treats an unknown word as the name of a module, so a typo would turn off all logs.
    let well_formed = text.split(',').map(str::trim).all(|directive| {
        let (_, level) = directive.rsplit_once('=').unwrap_or(("", directive));
        is_level(level)
    });
    if !well_formed || tracing_subscriber::EnvFilter::try_new(text).is_err() {
        return Err(allowed());
    }
    Ok(text.to_owned())
}
