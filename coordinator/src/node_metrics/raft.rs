//! Metrics of Raft on this node, and of the writes of Raft's log to disk.

use libra_raft::{Handle, Role, Status, SyncTimes};
use prometheus::proto::{Bucket, Histogram, Metric, MetricFamily, MetricType};

use super::scrape::{Scrape, family};

pub(super) fn collect(scrape: &mut Scrape, handle: &Handle) {
    let status = handle.status();
    collect_group(scrape, &status);
    collect_log(scrape, &status);
    scrape.0.push(histogram(&handle.sync_times()));
}

fn collect_group(scrape: &mut Scrape, status: &Status) {
    scrape
        .gauge("libra_raft_term", "The newest term that this node knows of")
        .set(status.term);
    scrape
        .gauge("libra_raft_is_leader", "1 on the node that leads, else 0")
        .set(status.role == Role::Leader);
    scrape
        .gauge(
            "libra_raft_leader_known",
            "1 while this node knows a leader that has a quorum, else 0",
        )
        .set(status.leader.is_some());
    scrape.counter(
        "libra_raft_leader_changes_total",
        "Leader changes that this node has seen",
        status.leader_changes,
    );
    for (role, voter) in [("voter", true), ("learner", false)] {
        scrape
            .gauge(
                "libra_raft_members",
                "Members of the Raft group, as this node knows it, by role: voter or learner",
            )
            .label("role", role)
            .set(status.members.iter().filter(|it| it.voter == voter).count() as u64);
    }
    for member in &status.members {
        if let Some(lag) = member.lag {
            scrape
                .gauge(
                    "libra_raft_member_lag_entries",
                    "Replication lag of the member, in log entries; reported only by the leader",
                )
                .label("node", member.node_id)
                .set(lag);
        }
    }
}

fn collect_log(scrape: &mut Scrape, status: &Status) {
    scrape
        .gauge("libra_raft_last_log_index", "Index of the last log entry")
        .set(status.last_log_index);
    scrape
        .gauge(
            "libra_raft_applied_index",
            "Index of the last log entry that this node has applied",
        )
        .set(status.applied_index);
    scrape
        .gauge(
            "libra_raft_durable_index",
            "Index of the last log entry known to be durable on this node",
        )
        .set(status.durable_index);
    scrape
        .gauge(
            "libra_raft_snapshot_index",
            "Last log index in the newest snapshot; 0 if there is no snapshot",
        )
        .set(status.snapshot_index);
    scrape
        .gauge(
            "libra_raft_purged_index",
            "Index up to which the log has been purged",
        )
        .set(status.purged_index);
    scrape
        .gauge("libra_raft_log_bytes", "Bytes of the log entries kept")
        .set(status.log_bytes);
    scrape
        .gauge(
            "libra_raft_disk_full",
            "1 while writes are refused because the disk is full, else 0",
        )
        .set(status.disk_full);
}

/// Converts the durations of disk syncs into a Prometheus histogram.
fn histogram(times: &SyncTimes) -> MetricFamily {
    let buckets = times.at_most.iter().map(|(at_most, count)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(at_most.as_secs_f64());
        bucket.set_cumulative_count(*count);
        bucket
    });
    let mut histogram = Histogram::default();
    histogram.set_bucket(buckets.collect());
    histogram.set_sample_count(times.count);
    histogram.set_sample_sum(times.total.as_secs_f64());
    let mut metric = Metric::default();
    metric.set_histogram(histogram);
    let mut family = family(
        "libra_raft_fsync_seconds",
        "Time to sync the log to disk; one sync can cover many entries",
        MetricType::HISTOGRAM,
    );
    family.set_metric(vec![metric]);
    family
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prometheus::TextEncoder;

    use super::*;

    #[test]
    fn fsync_times_are_exported_as_a_prometheus_histogram() {
        let times = SyncTimes {
            count: 7,
            total: Duration::from_millis(1_500),
            at_most: vec![(Duration::from_millis(1), 2), (Duration::from_secs(1), 6)],
            newest: None,
        };
        let text = TextEncoder::new()
            .encode_to_string(&[histogram(&times)])
            .unwrap();
        let lines: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            lines,
            [
                "libra_raft_fsync_seconds_bucket{le=\"0.001\"} 2",
                "libra_raft_fsync_seconds_bucket{le=\"1\"} 6",
                "libra_raft_fsync_seconds_bucket{le=\"+Inf\"} 7",
                "libra_raft_fsync_seconds_sum 1.5",
                "libra_raft_fsync_seconds_count 7",
            ]
        );
    }
}
