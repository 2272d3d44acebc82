//! Gauges of streaming queries, by pool and name. Queries without a label of their own share the empty name, so alerts
//! cover them too.

use std::collections::BTreeMap;

use libra_proto::registry::StreamProgress;
use libra_raft::registry::Registry;
use libra_service::BackgroundService;

use super::scrape::Scrape;

const MAX_NAMES: usize = 1_000;
const MAX_NAMES_PER_USER: usize = 50;
/// An unused name counts towards the limit of labels for this long. Otherwise a user could create new series at each
/// scrape.
const KEPT_MS: u64 = 3_600_000;
/// For how long a failure is shown.
const FAILED_MS: u64 = 300_000;

/// The names that are labels, by user, with the time of their last use in ms since the Unix epoch.
#[derive(Debug, Default)]
pub(crate) struct Labels(BTreeMap<String, BTreeMap<String, u64>>);

impl Labels {
    fn forget_unused(&mut self, now_ms: u64) {
        self.0.retain(|_, names| {
            names.retain(|_, used_ms| now_ms < *used_ms + KEPT_MS);
            !names.is_empty()
        });
    }

    /// Returns the name, or an empty text if a limit is reached.
    fn label<'a>(&mut self, user: &str, name: &'a str, now_ms: u64) -> &'a str {
        let total: usize = self.0.values().map(BTreeMap::len).sum();
        let own = self.0.entry(user.to_owned()).or_default();
        if !own.contains_key(name) && (total >= MAX_NAMES || own.len() >= MAX_NAMES_PER_USER) {
            return "";
        }
        own.insert(name.to_owned(), now_ms);
        name
    }
}

pub(super) fn collect(scrape: &mut Scrape, service: &BackgroundService, labels: &mut Labels) {
    let (now_ms, streams) = (service.now_ms(), service.view(Registry::running_streams));
    let mut series: BTreeMap<(String, &str), Vec<&StreamProgress>> = service.view(|registry| {
        registry
            .pools()
            .map(|it| ((it.name.clone(), ""), Vec::new()))
            .collect()
    });
    let mut failures: BTreeMap<_, u64> = series.keys().map(|it| (it.clone(), 0)).collect();
    labels.forget_unused(now_ms);
    for stream in &streams {
        let name = labels.label(&stream.user, &stream.progress.name, now_ms);
        series
            .entry((stream.pool.clone(), name))
            .or_default()
            .push(&stream.progress);
    }
    let failed = service.view(|it| it.failed_streams(now_ms.saturating_sub(FAILED_MS)));
    for stream in &failed {
        let name = labels.label(&stream.user, &stream.progress.name, now_ms);
        *failures.entry((stream.pool.clone(), name)).or_default() += 1;
    }
    for ((pool, name), count) in failures {
        let help = "Streaming queries whose statement or batch job failed in the last 5 minutes";
        scrape
            .gauge("libra_stream_recent_failures", help)
            .label("pool", pool)
            .label("stream", name)
            .set(count);
    }
    let seconds = |ms: Option<u64>| ms.unwrap_or(0) as f64 / 1_000.0;
    for ((pool, name), streams) in series {
        let mut set = |metric, help, value| {
            scrape
                .gauge(metric, help)
                .label("pool", &pool)
                .label("stream", name)
                .set_float(value);
        };
        set(
            "libra_stream_input_rows_per_second",
            "Input rate in the streaming query's last progress report",
            streams
                .iter()
                .fold(0.0, |sum, it| sum + it.input_rows_per_second()),
        );
        set(
            "libra_stream_stalled_seconds",
            "Time since the streaming query's next progress report was due",
            seconds(streams.iter().map(|it| it.stalled_ms(now_ms)).max()),
        );
        let lag_ms = streams.iter().filter_map(|it| it.lag_ms).max();
        if lag_ms.is_some() || streams.is_empty() {
            set(
                "libra_stream_lag_seconds",
                "How far the streaming query was behind its input in its last progress report",
                seconds(lag_ms),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_metric_labels_for_stream_names_is_limited() {
        let mut labels = Labels::default();
        let mut granted = |user: &str, names: std::ops::Range<u32>, now_ms| {
            labels.forget_unused(now_ms);
            names
                .filter(|it| !labels.label(user, &it.to_string(), now_ms).is_empty())
                .count()
        };
        assert_eq!(granted("eve", 0..100, 0), 50);
        assert_eq!(granted("eve", 100..200, KEPT_MS - 1), 0);
        assert_eq!(granted("eve", 0..1, KEPT_MS - 1), 1, "a known name stays");
        assert_eq!(granted("eve", 100..200, KEPT_MS), 49);
        let others = (0..30).map(|user| granted(&user.to_string(), 0..50, KEPT_MS));
        assert_eq!(others.sum::<usize>(), 950);
    }
}
