//! Spark's keywords and built-in functions.
//!
//! JDBC and ODBC drivers request these lists together with the server's name, which tools read when they connect. So
//! the request must not depend on a session, a slot or a running Spark. A node asks Spark for all its clients, and keeps
//! the answer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use arrow_flight::sql::SqlInfo;
use libra_proto::sql::KEYWORDS;
use tokio::time::{Instant, timeout};

/// How long the call that asks Spark waits, if the node has no answer yet.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// Time between two attempts while the node has no answer.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Time between two attempts afterwards. Only an upgrade of Spark changes the answer.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3600);

/// Each list, with the plug-in's groups that fill it, and the names that it has even before Spark answers. These
/// default functions are the ODBC functions that all supported Spark versions have.
const LISTS: [(SqlInfo, &[&str], &str); 5] = [
    (SqlInfo::SqlKeywords, &["keywords"], KEYWORDS),
    (
        SqlInfo::SqlNumericFunctions,
        &["math_funcs"],
        "ABS ACOS ASIN ATAN ATAN2 CEILING COS COT DEGREES EXP FLOOR LOG LOG10 MOD PI POWER RADIANS RAND ROUND SIGN \
         SIN SQRT TAN",
    ),
    (
        SqlInfo::SqlStringFunctions,
        &["string_funcs"],
        "ASCII BIT_LENGTH CHAR CHARACTER_LENGTH CHAR_LENGTH CONCAT LCASE LEFT LENGTH LOCATE LTRIM OCTET_LENGTH \
         POSITION REPEAT REPLACE RIGHT RTRIM SOUNDEX SPACE SUBSTRING UCASE",
    ),
    (
        SqlInfo::SqlSystemFunctions,
        &["misc_funcs", "conditional_funcs"],
        "IFNULL USER",
    ),
    (
        SqlInfo::SqlDatetimeFunctions,
        &["datetime_funcs"],
        "CURDATE CURRENT_DATE CURRENT_TIMESTAMP DAYNAME DAYOFMONTH DAYOFWEEK DAYOFYEAR EXTRACT HOUR MINUTE MONTH \
         MONTHNAME NOW QUARTER SECOND YEAR",
    ),
];

/// Names, each with its group.
type Names = Vec<(String, String)>;

/// What a node knows of Spark's keywords and functions.
#[derive(Clone, Default)]
pub(super) struct Vocabulary(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Empty until Spark has answered.
    names: Names,
    asked_at: Option<Instant>,
}

impl Vocabulary {
    /// Whether a request for these codes of `SqlInfo` includes one of the lists. No codes means all.
    pub(super) fn is_in(codes: &[u32]) -> bool {
        codes.is_empty() || LISTS.iter().any(|it| codes.contains(&(it.0 as u32)))
    }

    /// Runs `ask_spark` in the background, if it is time for that. An empty answer changes nothing.
    pub(super) async fn refresh(&self, ask_spark: impl Future<Output = Names> + Send + 'static) {
        let has_answer = {
            let mut state = self.state();
            let has_answer = !state.names.is_empty();
            let interval = if has_answer {
                REFRESH_INTERVAL
            } else {
                RETRY_INTERVAL
            };
            if state.asked_at.is_some_and(|at| at.elapsed() < interval) {
                return;
            }
            state.asked_at = Some(Instant::now());
            has_answer
        };
        let shared = self.clone();
        let task = tokio::spawn(async move {
            let names = ask_spark.await;
            if !names.is_empty() {
                shared.state().names = names;
            }
        });
        if !has_answer && timeout(FIRST_WAIT, task).await.is_err() {
            tracing::debug!(
                "Spark has not told its keywords and functions in time for this client"
            );
        }
    }

    /// The sorted lists, in upper case: the ODBC driver recognises no other spelling.
    pub(super) fn lists(&self) -> BTreeMap<SqlInfo, Vec<String>> {
        let state = self.state();
        let list = |(code, groups, always): (SqlInfo, &[&str], &str)| {
            let told = state.names.iter().filter(|it| groups.contains(&&*it.1));
            let names = told.map(|it| &*it.0).chain(always.split(' '));
            let names: BTreeSet<_> = names.map(str::to_uppercase).collect();
            (code, names.into_iter().collect())
        };
        LISTS.map(list).into()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::sleep;

    use super::*;

    fn answer(function: &str) -> Names {
        vec![(function.to_owned(), "math_funcs".to_owned())]
    }

    fn has(vocabulary: &Vocabulary, function: &str) -> bool {
        vocabulary.lists()[&SqlInfo::SqlNumericFunctions].contains(&function.to_owned())
    }

    #[test]
    fn a_request_for_the_servers_name_does_not_include_the_lists() {
        assert!(!Vocabulary::is_in(&[SqlInfo::FlightSqlServerName as u32]));
        assert!(Vocabulary::is_in(&[SqlInfo::SqlKeywords as u32]));
        assert!(Vocabulary::is_in(&[]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_spark_delays_one_call_briefly_and_is_asked_again_later() {
        let (vocabulary, start) = (Vocabulary::default(), Instant::now());
        vocabulary.refresh(pending()).await;
        vocabulary.refresh(pending()).await;
        assert_eq!(start.elapsed(), FIRST_WAIT);
        assert!(has(&vocabulary, "ABS") && !has(&vocabulary, "HYPOT"));

        sleep(RETRY_INTERVAL).await;
        vocabulary.refresh(ready(answer("hypot"))).await;
        assert!(has(&vocabulary, "ABS") && has(&vocabulary, "HYPOT"));
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_is_kept_and_no_call_waits_for_the_next() {
        let (vocabulary, start) = (Vocabulary::default(), Instant::now());
        vocabulary.refresh(ready(answer("hypot"))).await;
        sleep(REFRESH_INTERVAL).await;
        vocabulary.refresh(pending()).await;
        assert_eq!(start.elapsed(), REFRESH_INTERVAL);

        sleep(REFRESH_INTERVAL).await;
        vocabulary.refresh(ready(Names::new())).await;
        sleep(REFRESH_INTERVAL).await;
        assert!(has(&vocabulary, "HYPOT"));

        vocabulary.refresh(ready(answer("cbrt"))).await;
        sleep(FIRST_WAIT).await;
        assert!(has(&vocabulary, "CBRT") && !has(&vocabulary, "HYPOT"));
    }
}
