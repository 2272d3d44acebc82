//! The runs that the leader has read but not delivered. A run that fails stays here, while later ones are sent.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use libra_proto::registry::NoteLineage;
use libra_proto::types::LineageRun;
use tokio::time::Instant;

use super::receiver::Failure;

/// With this many runs in the outbox, no more are read.
const MAX_PENDING: usize = 1_000;
/// Number of requests at once.
const CONCURRENCY: usize = 16;
/// After this time, sending pauses to commit the position.
const SEND_TIME: Duration = Duration::from_secs(1);
/// Pause before a failed run is tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// A run is rejected after this many unclear failures, if other events were accepted before each. A receiver that fails
/// half of all requests thus loses about two runs in a million.
const MAX_UNCLEAR_FAILURES: u32 = 20;

/// The runs with the numbers from `first` to `until`, as far as the registry or a history has them.
pub(super) struct Page {
    first: u64,
    pub(super) until: u64,
    runs: BTreeMap<u64, LineageRun>,
}

impl Page {
    pub(super) fn new(first: u64, until: u64) -> Self {
        let runs = BTreeMap::new();
        Self { first, until, runs }
    }

    /// Adds the first runs of a source. The source may have further runs, so the page ends at the last of these.
    pub(super) fn add(&mut self, runs: Vec<LineageRun>) {
        if let Some(last) = runs.last() {
            self.until = self.until.min(last.number());
        }
        for run in runs {
            self.runs.entry(run.number()).or_insert(run);
        }
        self.runs.split_off(&(self.until + 1));
    }

    /// Like [`Page::add`]. Returns the error of a source that has failed.
    pub(super) fn try_add(&mut self, runs: Result<Vec<LineageRun>, String>) -> Option<String> {
        runs.map(|it| self.add(it)).err()
    }

    fn first_gap(&self) -> Option<u64> {
        (self.first..=self.until).find(|it| !self.runs.contains_key(it))
    }

    pub(super) fn has_gap(&self) -> bool {
        self.first_gap().is_some()
    }

    /// Leaves out the first missing run and all that follow.
    pub(super) fn end_at_gap(&mut self) {
        if let Some(gap) = self.first_gap() {
            self.until = gap - 1;
            self.runs.split_off(&gap);
        }
    }
}

#[derive(Default)]
pub(super) struct Outbox {
    /// Number of the last run that was read.
    read_until: u64,
    pending: BTreeMap<u64, Pending>,
    /// Losses that the registry has not counted yet. The key is the number of the last lost run.
    losses: BTreeMap<u64, Loss>,
    /// Number of events that the receiver has accepted.
    accepted: u64,
}

enum Loss {
    /// This many runs in a row.
    Dropped(u64),
    Rejected,
}

#[derive(Default)]
struct Pending {
    /// Such as `job-17`.
    id: String,
    /// The events that the receiver has not accepted yet.
    events: VecDeque<String>,
    /// Time and reason of the last failure.
    failed: Option<(Instant, String)>,
    /// `Outbox::accepted` at that time.
    accepted_at_failure: u64,
    unclear_failures: u32,
}

impl Outbox {
    /// Forgets what the registry's `position` has passed.
    pub(super) fn forget_until(&mut self, position: u64) {
        self.read_until = self.read_until.max(position);
        self.pending = self.pending.split_off(&(position + 1));
        self.losses = self.losses.split_off(&(position + 1));
    }

    /// The number of the next run to read. `None` if the outbox is full.
    pub(super) fn next_wanted(&self) -> Option<u64> {
        (self.pending.len() < MAX_PENDING).then_some(self.read_until + 1)
    }

    /// Takes the runs of a page, and counts those that it lacks as dropped. `events_of` returns a run's id and events.
    pub(super) async fn take(
        &mut self,
        page: Page,
        events_of: impl Fn(&LineageRun) -> (String, Vec<String>),
    ) {
        for (number, run) in page.runs {
            self.drop_until(number - 1);
            let (id, events) = events_of(&run);
            let pending = Pending {
                id,
                events: events.into(),
                ..Pending::default()
            };
            self.pending.insert(number, pending);
            self.read_until = number;
            // Hiding the values of long texts takes time, and statements share this thread.
            tokio::task::yield_now().await;
        }
        self.drop_until(page.until);
    }

    fn drop_until(&mut self, number: u64) {
        if let runs @ 1.. = number.saturating_sub(self.read_until) {
            tracing::warn!(
                runs,
                "runs were deleted from the history before their lineage was sent"
            );
            self.losses.insert(number, Loss::Dropped(runs));
            self.read_until = number;
        }
    }

    /// Sends runs with `post`, for about [`SEND_TIME`]. Returns whether the receiver has accepted an event.
    pub(super) async fn send<F>(&mut self, post: impl Fn(String) -> F) -> bool
    where
        F: Future<Output = Result<(), Failure>>,
    {
        let (began, accepted_before) = (Instant::now(), self.accepted);
        // New runs come first, then those that have waited longest. So runs that always fail cannot block others.
        let failed_at = |it: &Pending| it.failed.as_ref().map(|(at, _)| *at);
        let mut due: Vec<_> = (self.pending.iter().map(|(n, it)| (failed_at(it), *n))).collect();
        due.retain(|(at, _)| at.is_none_or(|at| at + RETRY_PAUSE <= began));
        due.sort_unstable();
        for chunk in due.chunks(CONCURRENCY) {
            let mut calls = Vec::new();
            for (_, number) in chunk {
                let run = self.pending.remove(number).unwrap_or_default();
                calls.push(deliver(*number, run, &post));
            }
            let mut is_answering = false;
            for (number, run, accepted, outcome) in join_all(calls).await {
                self.accepted += accepted;
                is_answering |= matches!(outcome, Ok(()) | Err(Failure::Rejected(_)));
                if let Err(failure) = outcome {
                    self.record_failure(number, run, failure);
                }
            }
            if !is_answering || began.elapsed() >= SEND_TIME {
                break;
            }
        }
        self.accepted > accepted_before
    }

    fn record_failure(&mut self, number: u64, mut run: Pending, failure: Failure) {
        let reason = match failure {
            Failure::Rejected(reason) => {
                run.unclear_failures = MAX_UNCLEAR_FAILURES;
                reason
            }
            Failure::Unclear(reason) => {
                run.unclear_failures += u32::from(self.accepted > run.accepted_at_failure);
                reason
            }
            Failure::Unavailable(reason) => reason,
        };
        if run.unclear_failures >= MAX_UNCLEAR_FAILURES {
            tracing::warn!(
                id = run.id,
                reason,
                "the receiver has rejected the lineage of a run"
            );
            self.losses.insert(number, Loss::Rejected);
        } else {
            run.failed = Some((Instant::now(), reason));
            run.accepted_at_failure = self.accepted;
            self.pending.insert(number, run);
        }
    }

    /// The command that moves the position as far as possible. `problem` is a reason why runs cannot be read or sent.
    pub(super) fn progress_update(&self, from: u64, problem: Option<String>) -> NoteLineage {
        let first_pending = self.pending.keys().next();
        let position = first_pending.map_or(self.read_until, |it| it - 1);
        let failures = self.pending.values().filter_map(|it| it.failed.as_ref());
        let failure = failures.max().map(|(_, reason)| reason.clone());
        let mut update = NoteLineage {
            from,
            position,
            problem: failure.or(problem).unwrap_or_default(),
            ..NoteLineage::default()
        };
        for (_, loss) in self.losses.range(..=position) {
            match loss {
                Loss::Dropped(runs) => update.dropped += runs,
                Loss::Rejected => update.rejected += 1,
            }
        }
        update
    }
}

/// Posts the events of a run in order, until one fails. Also returns the number of accepted events.
async fn deliver<F: Future<Output = Result<(), Failure>>>(
    number: u64,
    mut run: Pending,
    post: &impl Fn(String) -> F,
) -> (u64, Pending, u64, Result<(), Failure>) {
    let mut accepted = 0;
    while let Some(event) = run.events.front() {
        if let Err(failure) = post(event.clone()).await {
            return (number, run, accepted, Err(failure));
        }
        run.events.pop_front();
        (accepted, run.unclear_failures) = (accepted + 1, 0);
    }
    (number, run, accepted, Ok(()))
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::sync::Arc;

    use libra_proto::registry::StatementRecord;

    use super::*;

    fn runs(numbers: &[u64]) -> Vec<LineageRun> {
        let record = |lineage_number: &u64| StatementRecord {
            lineage_number: *lineage_number,
            ..StatementRecord::default()
        };
        let records = numbers.iter().map(record).map(Arc::new);
        records.map(LineageRun::Statement).collect()
    }

    /// The only event of a run is its number.
    async fn take(outbox: &mut Outbox, page: Page) {
        let events_of = |it: &LineageRun| (String::new(), vec![it.number().to_string()]);
        outbox.take(page, events_of).await;
    }

    async fn add(outbox: &mut Outbox, numbers: &[u64]) {
        let mut page = Page::new(outbox.next_wanted().unwrap(), u64::MAX - 1);
        page.add(runs(numbers));
        take(outbox, page).await;
    }

    async fn send(outbox: &mut Outbox, answer: impl Fn(&str) -> Result<(), Failure>) {
        tokio::time::advance(RETRY_PAUSE).await;
        outbox.send(|event| ready(answer(&event))).await;
    }

    fn counts(outbox: &Outbox) -> (u64, u64, u64) {
        let update = outbox.progress_update(0, None);
        (update.position, update.dropped, update.rejected)
    }

    #[tokio::test(start_paused = true)]
    async fn missing_lineage_events_count_as_dropped_only_after_all_sources_are_read() {
        let sources = || {
            let mut page = Page::new(1, 9);
            for source in [&[8, 9][..], &[1, 5], &[], &[2, 4, 6]] {
                page.add(runs(source));
            }
            page
        };
        let (mut outbox, mut waiting) = (Outbox::default(), sources());
        waiting.end_at_gap();
        take(&mut outbox, waiting).await;
        assert_eq!(outbox.next_wanted(), Some(3));

        let mut outbox = Outbox::default();
        take(&mut outbox, sources()).await;
        assert_eq!(counts(&outbox), (0, 0, 0), "nothing is delivered yet");
        send(&mut outbox, |_| Ok(())).await;
        assert_eq!(counts(&outbox), (5, 1, 0), "7 may be in the second source");
        outbox.forget_until(5);
        take(&mut outbox, Page::new(6, 9)).await;
        assert_eq!(counts(&outbox), (9, 4, 0), "a loss is counted once");
    }

    #[tokio::test(start_paused = true)]
    async fn a_failing_lineage_event_is_discarded_only_if_others_are_delivered() {
        let unclear = || Err(Failure::Unclear("500".to_owned()));
        let mut outbox = Outbox::default();
        let poison: Vec<u64> = (1..=40).collect();
        add(&mut outbox, &poison).await;
        for _ in 0..MAX_UNCLEAR_FAILURES * 10 {
            send(&mut outbox, |_| unclear()).await;
        }
        assert_eq!(counts(&outbox), (0, 0, 0), "the receiver may be broken");
        assert_eq!(outbox.progress_update(0, None).problem, "500");
        for number in 41..=140 {
            add(&mut outbox, &[number]).await;
            send(&mut outbox, |it| match it.parse().unwrap() {
                ..=40_u64 => unclear(),
                _ => Ok(()),
            })
            .await;
            assert!(!outbox.pending.contains_key(&number), "it does not wait");
        }
        assert_eq!(counts(&outbox), (140, 0, 40));
        assert_eq!(outbox.progress_update(0, None).problem, "");
    }

    #[tokio::test(start_paused = true)]
    async fn throttled_lineage_events_are_retried_until_delivered() {
        let mut outbox = Outbox::default();
        for number in 1..=100 {
            add(&mut outbox, &[number]).await;
            send(&mut outbox, |it| match it {
                "2" => Err(Failure::Unavailable("429".to_owned())),
                "3" => Err(Failure::Rejected("400".to_owned())),
                _ => Ok(()),
            })
            .await;
        }
        assert_eq!(counts(&outbox), (1, 0, 0));
        send(&mut outbox, |_| Ok(())).await;
        assert_eq!(counts(&outbox), (100, 0, 1));
    }
}
