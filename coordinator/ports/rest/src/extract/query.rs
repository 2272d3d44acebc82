//! Parses query parameters strictly. Unknown and duplicate parameters and invalid values are refused, all in one
//! response.

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use http::Uri;
use libra_api::BatchState;
use libra_middleware::DO_AS;
use libra_proto::types::{PoolName, UserName};
use libra_service::{Allowed, BatchFilter, FieldError, ServiceError, StatementFilter};
use libra_storage::history::CONDITIONS;

use crate::problem::Problem;

/// The query parameters of a request, and the errors found so far.
#[derive(Debug)]
pub(crate) struct Query {
    pairs: Vec<(String, String)>,
    errors: Vec<FieldError>,
    /// Whether the query has a `+`. In a URL, `+` means a blank, but users may have meant a plus sign.
    has_plus: bool,
}

impl Query {
    /// Parses the query of `uri`. Only the parameters in `known` are allowed, and `doAs`, which authentication has read.
    pub(crate) fn of(uri: &Uri, known: &[&str]) -> Self {
        let raw = uri.query().unwrap_or_default();
        let pairs = form_urlencoded::parse(raw.as_bytes());
        Self {
            has_plus: raw.contains('+'),
            ..Self::of_pairs(
                pairs.filter(|(name, _)| !name.eq_ignore_ascii_case(DO_AS)),
                known,
            )
        }
    }

    /// As [`Self::of`], for a GET. Also allows and checks `stale`, which `layers::stale` has applied.
    pub(crate) fn of_read(uri: &Uri, known: &[&str]) -> Self {
        let mut query = Self::of(uri, &[known, &["stale"]].concat());
        query.flag("stale");
        query
    }

    /// As [`Self::of`], for parameters that are already decoded.
    pub(crate) fn of_pairs<'a>(
        pairs: impl Iterator<Item = (Cow<'a, str>, Cow<'a, str>)>,
        known: &[&str],
    ) -> Self {
        let mut query = Self {
            pairs: Vec::new(),
            errors: Vec::new(),
            has_plus: false,
        };
        for (name, value) in pairs {
            if !known.contains(&name.as_ref()) {
                let allowed = if known.is_empty() {
                    Allowed::from("no query parameters")
                } else {
                    Allowed::one_of(known)
                };
                query.errors.push(FieldError::new(name, value, allowed));
            } else if query.get(&name).is_some() {
                query
                    .errors
                    .push(FieldError::new(name, value, "only one value"));
            } else {
                query.pairs.push((name.into_owned(), value.into_owned()));
            }
        }
        query
    }

    fn get(&self, name: &str) -> Option<&str> {
        let found = self.pairs.iter().find(|(n, _)| n == name);
        found.map(|(_, value)| value.as_str())
    }

    fn read<T>(
        &mut self,
        name: &str,
        allowed: impl Into<Allowed>,
        read: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        let value = self.get(name)?;
        let found = read(value).or_else(|| with_plus(value).find_map(|value| read(&value)));
        if found.is_none() {
            let mut allowed = allowed.into();
            if self.has_plus && value.contains(' ') {
                let hint = format!("{allowed}. Write `+` as %2B: in a URL it means a blank");
                allowed = Allowed::from(hint);
            }
            let error = FieldError::new(name, value, allowed);
            self.errors.push(error);
        }
        found
    }

    /// Reads an integer in a range.
    pub(crate) fn number(&mut self, name: &str, range: &RangeInclusive<u64>, default: u64) -> u64 {
        self.number_opt(name, range).unwrap_or(default)
    }

    /// Reads an optional integer in a range.
    pub(crate) fn number_opt(&mut self, name: &str, range: &RangeInclusive<u64>) -> Option<u64> {
        let allowed = if *range.end() >= i64::MAX.unsigned_abs() {
            format!("a whole number from {}", range.start())
        } else {
            format!("a whole number from {} to {}", range.start(), range.end())
        };
        self.read(name, allowed, |text| {
            let digits = text.bytes().all(|b| b.is_ascii_digit());
            let number = text.parse().ok().filter(|n| range.contains(n));
            number.filter(|_| digits)
        })
    }

    /// Reads a decimal number of seconds from 0 to `max`.
    pub(crate) fn seconds(&mut self, name: &str, max: u32, default: Duration) -> Duration {
        let allowed = format!("a decimal number of seconds from 0 to {max}");
        self.read(name, allowed, |text| {
            // Accept exponents as in JSON: a client that computes the wait may send 5e-05.
            let number = |b: u8| b.is_ascii_digit() || b".eE+-".contains(&b);
            let plain = text.starts_with(|c: char| c.is_ascii_digit()) && text.bytes().all(number);
            let seconds: f64 = text.parse().ok().filter(|_| plain)?;
            let duration = Duration::try_from_secs_f64(seconds).ok()?;
            (seconds <= f64::from(max)).then_some(duration)
        })
        .unwrap_or(default)
    }

    /// Reads `true` or `false`. `false` if the parameter is missing.
    pub(crate) fn flag(&mut self, name: &str) -> bool {
        self.choice(name, &[("true", true), ("false", false)])
            .unwrap_or_default()
    }

    /// Reads one of the words in `choices`, and returns the value that belongs to this word.
    pub(crate) fn choice<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Option<T> {
        let words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
        self.read(name, Allowed::one_of(&words), |text| {
            let found = choices.iter().find(|(word, _)| *word == text);
            found.map(|(_, value)| *value)
        })
    }

    /// Reads a value of any type that can be parsed from text.
    pub(crate) fn parsed<T: FromStr>(&mut self, name: &str, allowed: &str) -> Option<T> {
        self.read(name, allowed, |text| text.parse().ok())
    }

    /// Reads any text.
    pub(crate) fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    /// Reads any text. An empty one counts as missing.
    pub(crate) fn non_empty_text(&self, name: &str) -> Option<String> {
        self.text(name).filter(|it| !it.is_empty())
    }

    /// Reads the filter for a list of batches.
    pub(crate) fn batch_filter(&mut self) -> BatchFilter {
        BatchFilter {
            state: self.choice("state", &BatchState::ALL.map(|it| (it.label(), it))),
            pool: self
                .parsed::<PoolName>("pool", "the name of a pool")
                .map(String::from),
            user: self
                .parsed::<UserName>("user", "the name of a user")
                .map(String::from),
            name: None,
            as_statement: self.text("table").map(|table| StatementFilter {
                table: Some(table),
                ..StatementFilter::default()
            }),
        }
    }

    /// Reads the filter for a list of statements.
    pub(crate) fn statement_filter(&mut self) -> StatementFilter {
        let mut filter = StatementFilter::default();
        for condition in &CONDITIONS {
            let read = self.read(condition.name, condition.allowed(), |text| {
                let mut filter = filter.clone();
                condition.add_to(&mut filter, text).map(|()| filter)
            });
            filter = read.unwrap_or(filter);
        }
        filter
    }

    /// Refuses a parameter that cannot be combined with the others.
    pub(crate) fn refuse(&mut self, name: &str, allowed: &str) {
        let value = self.get(name).unwrap_or_default().to_owned();
        self.errors.push(FieldError::new(name, value, allowed));
    }

    /// Returns the errors of all parameters. Must be called after all parameters were read.
    pub(crate) fn finish(self) -> Result<(), Problem> {
        Ok(ServiceError::check_fields(self.errors)?)
    }
}

/// In a URL, a plus sign is decoded as a blank. Returns the values that the client may have meant: first with a plus
/// sign for the last blank only, then with plus signs for all blanks.
fn with_plus(value: &str) -> impl Iterator<Item = String> {
    let parts = value.rsplit_once(' ');
    let last = parts.map(|(before, after)| format!("{before}+{after}"));
    let all = parts.map(|_| value.replace(' ', "+"));
    last.into_iter().chain(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> Query {
        Query::of(
            &format!("/x?{text}").parse().unwrap(),
            &["wait", "rows", "stale", "pool", "since"],
        )
    }

    fn wrong_fields(query: Query) -> Vec<String> {
        query.errors.into_iter().map(|e| e.field).collect()
    }

    #[test]
    fn unknown_and_repeated_parameters_are_refused() {
        for (text, wrong) in [
            ("", vec![]),
            ("wait=1", vec![]),
            ("wait=1&wait=1", vec!["wait"]),
            ("w%61it=1&wait=1", vec!["wait"]),
            ("Wait=1", vec!["Wait"]),
            ("x=1&y=2", vec!["x", "y"]),
            ("wait", vec![]),
        ] {
            assert_eq!(wrong_fields(query(text)), wrong, "{text}");
        }
    }

    #[test]
    fn a_seconds_parameter_accepts_only_decimals_in_range() {
        for (text, expected) in [
            ("0", Some(0)),
            ("2.5", Some(2_500)),
            ("60", Some(60_000)),
            ("60.001", None),
            ("-1", None),
            ("1e1", Some(10_000)),
            ("5e-05", Some(0)),
            ("1e2", None),
            ("1e999", None),
            ("1e", None),
            (".5", None),
            ("NaN", None),
            ("inf", None),
            ("", None),
            (".", None),
            ("%2B1", None),
            ("99999999999999999999999", None),
        ] {
            let mut query = query(&format!("wait={text}"));
            let seconds = query.seconds("wait", 60, Duration::MAX);
            match expected {
                Some(ms) => assert_eq!(seconds.as_millis(), ms, "{text}"),
                None => assert_eq!(wrong_fields(query), ["wait"], "{text}"),
            }
        }
    }

    #[test]
    fn an_unescaped_plus_in_a_time_zone_offset_is_accepted() {
        for text in [
            "2026-08-23T12:15:30+02:00",
            "2026-08-23T12:15:30%2B02:00",
            "2026-08-23+12:15:30+02:00",
            "2026-08-23%2012:15:30+0200",
            "2026-08-23T10:15:30Z",
            "2026-08-23+10:15:30",
        ] {
            let mut query = query(&format!("since={text}"));
            assert_eq!(
                query.statement_filter().since_ms,
                1_787_480_130_000,
                "{text}"
            );
        }
        let mut query = query("since=soon+02:00");
        assert_eq!(query.statement_filter().since_ms, 0);
        let refusal = query.errors.remove(0).to_string();
        assert!(refusal.contains("Write `+` as %2B"), "{refusal}");
    }

    #[test]
    fn a_number_parameter_accepts_only_integers_in_range() {
        for (text, expected) in [
            ("0", Some(0)),
            ("1000", Some(1000)),
            ("1001", None),
            ("-1", None),
            ("+1", None),
            ("1.0", None),
            ("", None),
            ("x", None),
            ("18446744073709551616", None),
        ] {
            let mut query = query(&format!("rows={text}"));
            let number = query.number_opt("rows", &(0..=1000));
            assert_eq!(number, expected, "{text}");
            assert_eq!(query.finish().is_err(), expected.is_none(), "{text}");
        }
    }

    #[test]
    fn a_flag_accepts_only_lowercase_true_or_false() {
        for (text, expected, fine) in [
            ("stale=true", true, true),
            ("stale=false", false, true),
            ("", false, true),
            ("stale=1", false, false),
            ("stale=", false, false),
            ("stale=TRUE", false, false),
        ] {
            let mut query = query(text);
            assert_eq!(query.flag("stale"), expected, "{text}");
            assert_eq!(query.finish().is_ok(), fine, "{text}");
        }
    }
}
