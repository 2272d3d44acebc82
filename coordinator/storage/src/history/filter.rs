//! Filters for statements, used by lists, searches and commands.
//!
//! To add a condition, add a field to [`StatementFilter`], a row to [`CONDITIONS`], and a line each to `matches` and
//! `sql_conditions`. The REST API, the web console and the OpenAPI document read [`CONDITIONS`].

use std::collections::BTreeSet;
use std::time::SystemTime;

use chrono::{DateTime, Utc};
use libra_api::{ALLOWED_TIMES, Allowed, FieldError, Timestamp, parse_time};
use libra_proto::admin;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::secrets;
use libra_proto::types::{JobId, PoolName, SessionId, UserName, folded_name};
use rusqlite::types::Value;

/// The names that clients use for the states of a statement.
pub const STATES: [(&str, StatementState); 5] = [
    ("queued", StatementState::Queued),
    ("running", StatementState::Running),
    ("succeeded", StatementState::Succeeded),
    ("failed", StatementState::Failed),
    ("cancelled", StatementState::Cancelled),
];

/// Selects the statements that meet all of these conditions. The default selects every statement.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StatementFilter {
    pub jobs: BTreeSet<JobId>,
    pub session: Option<SessionId>,
    /// The statement is in one of these states. Empty = any state.
    pub states: Vec<StatementState>,
    pub pool: Option<String>,
    pub user: Option<String>,
    pub tag: Option<String>,
    /// The statement has read or changed this table or view. The name may lack catalog and schema.
    pub table: Option<String>,
    /// The statement was accepted at least this long ago, in milliseconds.
    pub older_than_ms: u64,
    /// The statement has been running for at least this long, in milliseconds. 0 = the statement need not be running.
    pub running_for_ms: u64,
    /// The statement was accepted at this time or later, in milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// The statement was accepted before this time, in milliseconds since the Unix epoch. 0 = no limit.
    pub until_ms: u64,
    /// The statement ended at this time or later, in milliseconds since the Unix epoch. 0 = it need not have ended.
    pub ended_since_ms: u64,
    /// The statement's text or description contains this text, ignoring case. Empty = any text.
    pub text: String,
    /// The statement ran, or has been running, for longer than this, in milliseconds. 0 = any run time.
    pub longer_than_ms: u64,
}

/// A filter condition that clients give by name, for example as the query parameter `user=ann`.
#[derive(Debug, Clone, Copy)]
pub struct Condition {
    pub name: &'static str,
    /// Description of the condition in the OpenAPI document.
    pub description: &'static str,
    pub values: Values,
    set: fn(&mut StatementFilter, &str) -> Option<()>,
}

/// The kind of values that a [`Condition`] accepts.
#[derive(Debug, Clone, Copy)]
pub enum Values {
    /// A text. The string describes which texts are allowed.
    Text(&'static str),
    /// One of [`STATES`].
    State,
    /// A point in time.
    Time,
    /// A number of milliseconds.
    Milliseconds,
}

/// All conditions that clients can give by name.
pub const CONDITIONS: [Condition; 10] = [
    Condition {
        name: "session",
        description: "Only statements of this session",
        values: Values::Text("a session id"),
        set: |filter, text| parsed(text).map(|id| filter.session = Some(id)),
    },
    Condition {
        name: "user",
        description: "Only statements of this user",
        values: Values::Text("a user's name"),
        set: |filter, text| {
            parsed::<UserName>(text).map(|name| filter.user = Some(name.to_string()))
        },
    },
    Condition {
        name: "state",
        description: "Only statements in this state",
        values: Values::State,
        set: |filter, text| {
            let (_, state) = STATES.iter().find(|(word, _)| *word == text)?;
            filter.states = vec![*state];
            Some(())
        },
    },
    Condition {
        name: "pool",
        description: "Only statements of this pool",
        values: Values::Text("a pool's name"),
        set: |filter, text| {
            parsed::<PoolName>(text).map(|name| filter.pool = Some(name.to_string()))
        },
    },
    Condition {
        name: "tag",
        description: "Only statements with this tag",
        values: Values::Text("a tag"),
        set: |filter, text| parsed(text).map(|tag| filter.tag = Some(tag)),
    },
    Condition {
        name: "table",
        description: "Only statements that have read or changed this table or view. Needs Libra's plug-in in Spark",
        values: Values::Text("a table's name, such as sales.orders"),
        set: |filter, text| parsed(text).map(|table| filter.table = Some(table)),
    },
    Condition {
        name: "since",
        description: "Only statements accepted at this time or later",
        values: Values::Time,
        set: |filter, text| time(text).map(|ms| filter.since_ms = ms),
    },
    Condition {
        name: "until",
        description: "Only statements accepted before this time",
        values: Values::Time,
        set: |filter, text| time(text).map(|ms| filter.until_ms = ms),
    },
    Condition {
        name: "text",
        description: "Only statements whose text or description contains this, ignoring case",
        values: Values::Text("a text"),
        set: |filter, text| parsed(text).map(|text| filter.text = text),
    },
    Condition {
        name: "longer-than-ms",
        description: "Only statements that ran, or have been running, for longer than this many milliseconds",
        values: Values::Milliseconds,
        set: |filter, text| {
            let is_whole = text.bytes().all(|byte| byte.is_ascii_digit());
            parsed(text)
                .filter(|_| is_whole)
                .map(|ms| filter.longer_than_ms = ms)
        },
    },
];

fn parsed<T: std::str::FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

/// Parses a time and returns it in milliseconds since the Unix epoch. Days and times without a zone are in UTC.
fn time(text: &str) -> Option<u64> {
    let now = DateTime::<Utc>::from(SystemTime::now());
    parse_time(text, &now).map(Timestamp::millis)
}

impl Condition {
    /// Adds the condition to a filter. Returns `None`, and changes nothing, if the value is not allowed.
    pub fn add_to(&self, filter: &mut StatementFilter, value: &str) -> Option<()> {
        (self.set)(filter, value)
    }

    /// Describes the allowed values, for an error message.
    pub fn allowed(&self) -> Allowed {
        match self.values {
            Values::Text(allowed) => allowed.into(),
            Values::State => Allowed::one_of(&STATES.map(|(word, _)| word)),
            Values::Time => ALLOWED_TIMES.into(),
            Values::Milliseconds => "a whole number from 0".into(),
        }
    }
}

impl TryFrom<admin::StatementFilter> for StatementFilter {
    type Error = FieldError;

    fn try_from(message: admin::StatementFilter) -> Result<Self, FieldError> {
        let some = |text: String| (!text.is_empty()).then_some(text);
        let job = |text: &String| {
            let id = text.parse::<JobId>();
            id.map_err(|error| FieldError::new("filter.job_ids", text, error.allowed))
        };
        let state = |number: &i32| {
            let state = StatementState::try_from(*number).ok();
            let state = state.filter(|state| *state != StatementState::Unspecified);
            state.ok_or_else(|| {
                FieldError::new("filter.states", number.to_string(), "a statement state")
            })
        };
        let session = some(message.session_id).map(|text| {
            let id = text.parse::<SessionId>();
            id.map_err(|error| FieldError::new("filter.session_id", text, error.allowed))
        });
        Ok(Self {
            jobs: message.job_ids.iter().map(job).collect::<Result<_, _>>()?,
            session: session.transpose()?,
            // The API and the registry use the same numbers for the states.
            states: message.states.iter().map(state).collect::<Result<_, _>>()?,
            pool: some(message.pool),
            user: some(message.user),
            tag: some(message.tag),
            table: some(message.table),
            older_than_ms: message.older_than_ms,
            running_for_ms: message.running_longer_than_ms,
            since_ms: message.since_ms,
            until_ms: message.until_ms,
            ended_since_ms: 0,
            text: message.text,
            longer_than_ms: message.longer_than_ms,
        })
    }
}

impl StatementFilter {
    /// Whether a statement meets all conditions at the time `now_ms`.
    pub fn matches(&self, record: &StatementRecord, now_ms: u64) -> bool {
        let is_running = record.state() == StatementState::Running;
        let equals = |wanted: &Option<String>, value: &String| {
            wanted.as_ref().is_none_or(|wanted| wanted == value)
        };
        let running_ms = now_ms.saturating_sub(record.started_at_ms);
        let (session, tag) = (self.session.as_ref(), self.tag.as_ref());
        (self.jobs.is_empty() || self.jobs.contains(&JobId(record.job)))
            && (self.states.is_empty() || self.states.contains(&record.state()))
            && session.is_none_or(|id| id.as_str() == record.session_id)
            && equals(&self.pool, &record.pool)
            && equals(&self.user, &record.user)
            && tag.is_none_or(|tag| record.tags.contains(tag))
            && self.matches_table(record)
            && now_ms.saturating_sub(record.submitted_at_ms) >= self.older_than_ms
            && (self.running_for_ms == 0 || (is_running && running_ms >= self.running_for_ms))
            && record.submitted_at_ms >= self.since_ms
            && (self.until_ms == 0 || record.submitted_at_ms < self.until_ms)
            && record.completed_at_ms >= self.ended_since_ms
            && (self.longer_than_ms == 0 || run_time_ms(record, now_ms) > self.longer_than_ms)
            && self.matches_text(record)
    }

    fn matches_table(&self, record: &StatementRecord) -> bool {
        let Some(wanted) = &self.table else {
            return true;
        };
        let wanted = folded_name(wanted);
        let suffix = format!(".{wanted}");
        let mut used = record
            .reads
            .iter()
            .chain(&record.writes)
            .map(|it| folded_name(it));
        used.any(|name| name == wanted || name.ends_with(&suffix))
    }

    /// Whether the statement's text or description contains the wanted text.
    fn matches_text(&self, record: &StatementRecord) -> bool {
        let wanted = self.text.to_lowercase();
        let contains = |text: &str| text.to_lowercase().contains(&wanted);
        // The text must also match after secrets were removed from it. Otherwise users could guess secrets by
        // searching for them.
        let matches = |text: &str| contains(text) && contains(&secrets::redact(text));
        wanted.is_empty()
            || matches(&record.code)
            || record.description.as_deref().is_some_and(matches)
    }

    /// Returns SQL conditions for columns of the table `statements`, each as a pair such as `user =` and the user's
    /// name. The conditions on statement ids, states, tags, tables, text and `running_for_ms` are not included.
    pub(super) fn sql_conditions(&self, now_ms: u64) -> Vec<(&'static str, Value)> {
        let text = |text: &String| Value::from(text.clone());
        let session = self.session.as_ref().map(ToString::to_string);
        let texts = [
            ("session =", session.as_ref()),
            ("pool =", self.pool.as_ref()),
            ("user =", self.user.as_ref()),
        ];
        let texts = texts.map(|(column, value)| (column, value.map(text)));
        let number = |value: u64| Value::from(i64::try_from(value).unwrap_or(i64::MAX));
        let given = |value: u64| (value != 0).then(|| number(value));
        let latest_ms = now_ms.saturating_sub(self.older_than_ms);
        let numbers = [
            (
                "submitted_ms <=",
                given(self.older_than_ms).map(|_| number(latest_ms)),
            ),
            ("submitted_ms >=", given(self.since_ms)),
            ("submitted_ms <", given(self.until_ms)),
            ("ended_ms >=", given(self.ended_since_ms)),
            ("ran_ms >", given(self.longer_than_ms)),
        ];
        let all = texts.into_iter().chain(numbers);
        all.filter_map(|(column, value)| Some((column, value?)))
            .collect()
    }
}

/// How long a statement ran, or has been running, in milliseconds. 0 if it never started.
pub fn run_time_ms(record: &StatementRecord, now_ms: u64) -> u64 {
    if record.started_at_ms == 0 {
        return 0;
    }
    let end_ms = if record.state().has_ended() {
        record.completed_at_ms
    } else {
        now_ms
    };
    end_ms.saturating_sub(record.started_at_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_matches_only_if_it_meets_every_filter_condition() {
        let record = |job, state: StatementState, started_at_ms| StatementRecord {
            job,
            user: "ann".to_owned(),
            pool: "default".to_owned(),
            code: "SELECT * FROM orders".to_owned(),
            state: state.into(),
            submitted_at_ms: 1_000,
            started_at_ms,
            reads: vec!["spark_catalog.sales.orders".to_owned()],
            ..StatementRecord::default()
        };
        let running = record(7, StatementState::Running, 4_000);
        let queued = record(8, StatementState::Queued, 0);
        type Case = (fn(&mut StatementFilter), bool, bool);
        let cases: [Case; 20] = [
            (|f| f.table = Some("Sales.orders".into()), true, true),
            (|f| f.table = Some("ales.orders".into()), false, false),
            (|_| {}, true, true),
            (|f| f.jobs = [JobId(7), JobId(9)].into(), true, false),
            (|f| f.session = "other".parse().ok(), false, false),
            (|f| f.pool = Some("default".into()), true, true),
            (|f| f.user = Some("bob".into()), false, false),
            (|f| f.states = vec![StatementState::Queued], false, true),
            (|f| f.older_than_ms = 9_001, false, false),
            (|f| f.older_than_ms = 9_000, true, true),
            (|f| f.running_for_ms = 6_000, true, false),
            (|f| f.running_for_ms = 6_001, false, false),
            (|f| f.since_ms = 1_000, true, true),
            (|f| f.since_ms = 1_001, false, false),
            (|f| f.until_ms = 1_000, false, false),
            (|f| f.ended_since_ms = 1, false, false),
            (|f| f.longer_than_ms = 5_999, true, false),
            (|f| f.longer_than_ms = 6_000, false, false),
            (|f| f.text = "from ORDERS".into(), true, true),
            (|f| f.text = "from sales".into(), false, false),
        ];
        for (n, (change, runs, waits)) in cases.into_iter().enumerate() {
            let mut filter = StatementFilter::default();
            change(&mut filter);
            let fits = [&running, &queued].map(|record| filter.matches(record, 10_000));
            assert_eq!(fits, [runs, waits], "{n}");
        }
    }
}
