//! The settings of a session and of a statement. [`libra_middleware::gateway_keys`] says what each one means.
//!
//! **Invariant:** no statement runs while its session has a refused setting, however that was set.

use std::collections::BTreeMap;

use libra_api::SubmitRequest;
use libra_middleware::gateway_keys::{
    Meaning, check_same_user, is_about_settings, meaning, meaning_at_open, plain_key, setting_of,
};
use libra_proto::registry::{SessionRecord, SessionStateRecord};
use libra_proto::sql::quoted;
use libra_proto::types::is_thrift_key;
use libra_service::{ErrorCode, ServiceError};

use crate::call::invalid_request;
use crate::codec::Value;

const POOL: &str = "libra.pool";
pub(crate) const FETCH_SIZE: &str = "hive.server2.thrift.resultset.default.fetch.size";
const MAX_TIMEOUT_SECONDS: f64 = 365.0 * 86_400.0;
/// Spark's own job properties, which no session may have, each with the key that is set in its place.
const RENAMED: [(&str, &str); 2] = [
    ("spark.job.description", "libra.description"),
    (
        "spark.scheduler.pool",
        "spark.sql.thriftserver.scheduler.pool",
    ),
];

/// The entries of a map of settings. A setting that cannot be read is not left out, because it may name the user.
pub(crate) fn entries<'a>(map: &Value<'a>) -> Result<Vec<(&'a str, &'a str)>, ServiceError> {
    map.entries()
        .ok_or_else(|| invalid_request("one of its settings is not valid UTF-8 text"))
}

fn renamed(key: &str) -> Option<&'static str> {
    RENAMED.iter().find(|it| it.0 == key).map(|it| it.1)
}

/// The settings of `OpenSession`.
#[derive(Default)]
pub(crate) struct Opening<'a> {
    /// The settings that name a user, each with its value.
    pub(crate) users: Vec<(&'a str, &'a str)>,
    pub(crate) catalog: Option<&'a str>,
    pub(crate) schema: Option<&'a str>,
    pub(crate) fetch_size: Option<&'a str>,
    /// What the Spark session gets. That includes pool, tags and time limit, so that SET shows and changes them.
    pub(crate) conf: BTreeMap<String, String>,
}

impl<'a> Opening<'a> {
    pub(crate) fn of(map: &Value<'a>) -> Result<Self, ServiceError> {
        let (mut given, mut opening) = (entries(map)?, Self::default());
        // As in Spark's Thrift Server, a variable overrides a setting of the same name.
        given.sort_by_key(|(key, _)| (key.starts_with("set:hivevar:"), *key));
        for (key, value) in given {
            match plain_key(key) {
                "use:catalog" => opening.catalog = Some(value),
                "use:database" => opening.schema = Some(value),
                FETCH_SIZE => opening.fetch_size = Some(value),
                plain => {
                    let stored = match meaning_at_open(key, value)? {
                        Meaning::Ignored => continue,
                        Meaning::User => {
                            opening.users.push((plain, value));
                            continue;
                        }
                        Meaning::Timeout => seconds(plain, value).map(|_| plain)?,
                        Meaning::Pool | Meaning::Tags | Meaning::Description => {
                            renamed(plain).unwrap_or(plain)
                        }
                        Meaning::Spark => {
                            let prefixes = ["set:hiveconf:", "set:hivevar:", "set:"];
                            prefixes
                                .iter()
                                .find_map(|it| key.strip_prefix(it))
                                .unwrap_or(key)
                        }
                    };
                    opening.conf.insert(stored.to_owned(), value.to_owned());
                }
            }
        }
        Ok(opening)
    }

    /// The setting that names the pool, and its value.
    pub(crate) fn pool(&self) -> Option<(&str, String)> {
        let mut settings = first_settings(&self.conf).into_iter();
        settings.rfind(|(key, value)| meaning(key, value).is_ok_and(|it| it == Meaning::Pool))
    }
}

/// The settings with which a session was opened. Libra's own keys come last, so that they override the others.
fn first_settings(conf: &BTreeMap<String, String>) -> Vec<(&str, String)> {
    let mut settings: Vec<_> = conf
        .iter()
        .map(|(key, value)| (key.as_str(), value.clone()))
        .collect();
    settings.sort_by_key(|(key, _)| key.starts_with("libra."));
    settings
}

/// The pool that a setting selects; `None` = the user's default pool. Another gateway's key is ignored if its pool does
/// not exist here, because those gateways accept any name. Libra's own key must name an existing pool.
pub(crate) fn pool_named(
    key: &str,
    value: &str,
    has_pool: impl Fn(&str) -> bool,
) -> Option<String> {
    (plain_key(key) == POOL || has_pool(value)).then(|| value.to_owned())
}

/// Gives a statement its pool, tags, description and time limit. `overlay` has the settings that count only for it.
///
/// # Errors
/// When the statement, its overlay or its session has a setting that Libra cannot obey.
pub(crate) fn apply(
    request: &mut SubmitRequest,
    session: &SessionRecord,
    state: Option<&SessionStateRecord>,
    overlay: &[(&str, &str)],
    has_pool: impl Fn(&str) -> bool,
) -> Result<(), ServiceError> {
    if let Some((key, value)) = setting_of(&request.code) {
        match meaning(key, value)? {
            Meaning::User => check_same_user(key, value, &session.user)?,
            Meaning::Timeout => drop(seconds(key, value)?),
            // Only the plug-in reports the settings of a session.
            _ if is_thrift_key(plain_key(key))
                && session.incarnation.is_some()
                && !session.keeps_state =>
            {
                let allowed = "none in SET, because this Spark server lacks Libra's plug-in; set the key when the session opens";
                return Err(ServiceError::invalid(plain_key(key), value, allowed));
            }
            _ => {}
        }
        if let Some(key) = renamed(plain_key(key)) {
            request.code = format!("SET {key} = {}", quoted(value));
        }
    }
    // After a SET with a wrong value, the next SET must still run.
    let state = state.filter(|_| !is_about_settings(&request.code));
    let changes = state
        .iter()
        .flat_map(|it| &it.objects)
        .filter(|it| it.kind == "setting");
    let mut changed: Vec<(&str, String)> = Vec::new();
    for change in changes {
        // A removed setting has no value.
        let value = serde_json::from_str(&change.value).ok();
        changed.retain(|(key, _)| *key != change.name);
        changed.extend(value.map(|value| (change.name.as_str(), value)));
    }
    let current = [first_settings(&session.conf), changed].concat();
    for &(key, value) in overlay {
        let is_current = || {
            current
                .iter()
                .rfind(|it| it.0 == plain_key(key))
                .is_some_and(|it| it.1 == value)
        };
        if meaning(key, value)? == Meaning::Spark && !is_current() {
            let allowed =
                "none; Libra cannot change a Spark setting for one statement, so use SET instead";
            return Err(ServiceError::invalid(
                format!("confOverlay.{key}"),
                value,
                allowed,
            ));
        }
    }
    let mut timeout = None;
    let current = current.iter().map(|(key, value)| (*key, value.as_str()));
    for (key, value) in current.chain(overlay.iter().copied()) {
        match meaning(key, value).map_err(|error| to_reset(key, &error))? {
            Meaning::User => check_same_user(key, value, &session.user)?,
            Meaning::Pool => request.pool = pool_named(key, value, &has_pool),
            Meaning::Tags => {
                let tags = value.split(',').map(str::trim).filter(|it| !it.is_empty());
                request.tags = tags.map(str::to_owned).collect();
            }
            Meaning::Description => request.description = Some(value.chars().take(1_000).collect()),
            Meaning::Timeout => timeout = seconds(key, value)?,
            Meaning::Ignored | Meaning::Spark => {}
        }
    }
    // As in Spark's Thrift Server, the shorter of the two limits applies.
    request.timeout_seconds = request
        .timeout_seconds
        .into_iter()
        .chain(timeout)
        .reduce(f64::min);
    Ok(())
}

fn to_reset(key: &str, error: &ServiceError) -> ServiceError {
    let message = format!(
        "{}. The session has this setting: run RESET {}",
        error.message,
        quoted(key)
    );
    ServiceError::new(ErrorCode::InvalidRequest, message)
}

/// Parses a time limit; `None` = no limit. Kyuubi writes `PT1M30S` or milliseconds, the others `90s` or seconds.
fn seconds(key: &str, value: &str) -> Result<Option<f64>, ServiceError> {
    let (key, text) = (plain_key(key), value.trim().to_ascii_lowercase());
    let unit = |name: &str| match name {
        "" if key.starts_with("kyuubi.") => Some(0.001),
        "ms" => Some(0.001),
        "" | "s" | "sec" => Some(1.0),
        "m" | "min" => Some(60.0),
        "h" => Some(3_600.0),
        "d" => Some(86_400.0),
        _ => None,
    };
    let amount = |part: &str| {
        let (number, name) = part.split_at(part.find(char::is_alphabetic).unwrap_or(part.len()));
        Some(number.parse::<f64>().ok()? * unit(name)?)
    };
    let total = match text.strip_prefix('p') {
        Some(period) => {
            let (days, time) = period.split_once('t').unwrap_or((period, ""));
            let parts = [days, time]
                .into_iter()
                .flat_map(|it| it.split_inclusive(char::is_alphabetic));
            let is_valid = !period.is_empty() && (days.is_empty() || days.ends_with('d'));
            parts.map(amount).sum::<Option<f64>>().filter(|_| is_valid)
        }
        None => amount(&text),
    };
    let total = total.ok_or_else(|| {
        ServiceError::invalid(key, value, "a time such as 90s, 5min or PT5M; 0 = no limit")
    })?;
    Ok((total > 0.0).then_some(total.min(MAX_TIMEOUT_SECONDS)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_unit_of_a_query_timeout_depends_on_its_key() {
        let (spark, kyuubi) = (
            "spark.sql.thriftServer.queryTimeout",
            "kyuubi.operation.query.timeout",
        );
        for (key, value, expected) in [
            (spark, "2", Some(2.0)),
            (spark, "5min", Some(300.0)),
            (spark, "-1", None),
            (kyuubi, "2000", Some(2.0)),
            (kyuubi, "P1DT1M30S", Some(86_490.0)),
            (kyuubi, "PT0S", None),
        ] {
            assert_eq!(seconds(key, value).unwrap(), expected, "{value}");
        }
        for value in ["", "soon", "P1M", "2 weeks", "NaN"] {
            assert!(seconds(spark, value).is_err(), "{value}");
        }
    }
}
