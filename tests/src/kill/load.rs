//! Generates load while coordinators are killed or disturbed, and judges the run at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::calls::{ANSWER_WITHIN, Calls};
use super::client::{Client, Signals, watch_all};
use super::closing;
use super::referee::Referee;
use super::targets::Targets;
use crate::checkers::{acknowledged, judge};
use crate::dice::Dice;
use crate::evidence::{Answer, Evidence, History, Micros, Recorder};
use crate::harness::{Api, State, until};
use crate::report::Report;

/// Time limit for clients to finish their last statements.
const FINISH_WITHIN: Duration = Duration::from_secs(90);

/// Options of the load.
#[derive(Debug, Clone)]
pub struct Setup {
    /// Seed of the clients' random decisions.
    pub seed: u64,
    /// Number of clients.
    pub clients: usize,
    /// Number of slots.
    pub slots: usize,
    /// Minimum number of acknowledged statements. With fewer, the run is inconclusive.
    pub least: usize,
    /// Whether each client has its own session `client-N`, instead of `default` for all.
    pub own_sessions: bool,
}

/// Running clients.
#[derive(Debug)]
pub struct Load {
    setup: Setup,
    calls: Calls,
    pub(crate) referee: Referee,
    clients: JoinSet<()>,
    stop: watch::Sender<bool>,
    /// The name and the time of each fault.
    pub(crate) faults: Vec<(String, Instant)>,
}

impl Load {
    /// Starts the clients. Each sends its requests to all `apis` in turn.
    #[must_use]
    pub fn begin(apis: &[Api], referee: Referee, setup: Setup) -> Self {
        Self::begin_when(apis, referee, setup, &watch::channel(true).1)
    }

    /// Like [`Self::begin`], with clients that pause while `up` is false.
    pub(crate) fn begin_when(
        apis: &[Api],
        referee: Referee,
        setup: Setup,
        up: &watch::Receiver<bool>,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let mut load = Self {
            calls: Calls {
                targets: Targets::all(apis),
                session: "default".into(),
                recorder: Recorder::default(),
                patience: ANSWER_WITHIN,
            },
            referee,
            clients: JoinSet::new(),
            stop,
            faults: Vec::new(),
            setup,
        };
        let signals = Signals {
            up: up.clone(),
            stop: stopped,
        };
        let watching = load.calls.beginning_at(0);
        load.clients.spawn(watch_all(watching, signals.clone()));
        for number in 1..=load.setup.clients {
            let mut calls = load.calls.beginning_at(number);
            if load.setup.own_sessions {
                calls.session = format!("client-{number}").into();
            }
            let client = Client {
                calls,
                dice: Dice::new(load.setup.seed, number as u64),
                dialect: load.referee.dialect(),
                signals: signals.clone(),
            };
            load.clients.spawn(client.run());
        }
        load
    }

    /// Records a fault that happened now. The report counts the statements that were running.
    pub fn record_fault(&mut self, what: &'static str) {
        self.faults.push((what.to_owned(), Instant::now()));
    }

    /// Waits until `more` further statements have been acknowledged.
    ///
    /// # Errors
    /// If that takes longer than `limit`.
    pub async fn until_acknowledged(&self, more: usize, limit: Duration) -> Result<()> {
        let count = || {
            self.calls
                .recorder
                .look(|history| acknowledged(history).len())
        };
        let wanted = count() + more;
        until(&format!("{more} more statements"), limit, || async {
            Ok(count() >= wanted)
        })
        .await
    }

    /// Stops the clients after their current statements, reads the final state, and runs the
    /// checkers.
    pub async fn finish(self) -> Report {
        let mut report = Report::default();
        report.note(format!("seed {}", self.setup.seed));
        self.judge(&mut report).await;
        report
    }

    /// Like [`Self::finish`], and adds to an existing report.
    pub(crate) async fn judge(mut self, report: &mut Report) {
        let evidence = self.evidence().await;
        let history = self.calls.recorder.look(History::clone);
        for submit in &history.submits {
            let answer = match submit.answer {
                Answer::Ok(_) => "acknowledged",
                Answer::Refused(_) => "refused",
                Answer::Unknown(_) => "without an answer",
            };
            report.add(format!("submits {answer}: {:?}", submit.work.kind), 1);
        }
        for (what, at) in &self.faults {
            report.add(format!("faults: {what}"), 1);
            let in_flight = in_flight(&history, self.calls.recorder.at(*at));
            report.add("statements in flight at a fault", in_flight.len());
        }
        report.add("results read", history.readings.len());
        report.add("statements acknowledged", acknowledged(&history).len());
        report.require("statements acknowledged", self.setup.least);
        match evidence {
            Ok(evidence) => {
                report.add("executions in Spark", executions(&evidence));
                for violation in judge(&evidence) {
                    report.broken(violation.to_string());
                }
            }
            Err(error) => report.inconclusive(format!("{error:#}")),
        }
    }

    /// Collects the evidence after the clients have ended.
    async fn evidence(&mut self) -> Result<Evidence> {
        self.stop.send_replace(true);
        let finished = async { while self.clients.join_next().await.is_some() {} };
        timeout(FINISH_WITHIN, finished)
            .await
            .context("clients did not finish what they had begun")?;
        let calls = &self.calls;
        let api = calls.targets.next();
        closing::all_ended(&api).await?;
        let finals = closing::all_statements(&api).await?;
        for other in calls.targets.each() {
            closing::check_same_statements(&other, &finals).await?;
        }
        let noted = calls.recorder.look(History::clone);
        for at in 0..calls.targets.each().len() {
            let calls = calls.beginning_at(at);
            closing::read_again(&calls, &noted, &finals).await?;
        }
        let executions = self.referee.executions().await?;
        let session = if self.setup.own_sessions {
            "client-1"
        } else {
            "default"
        };
        closing::check_all_slots(&api, session, self.setup.slots, self.referee.dialect()).await?;
        Ok(Evidence {
            history: calls.recorder.look(History::clone),
            finals,
            executions,
            slots: self.setup.slots,
            slots_whole: Some(Ok(())),
            ..Evidence::default()
        })
    }
}

/// Statements that had been acknowledged at this moment, but not seen ended.
pub(crate) fn in_flight(history: &History, at: Micros) -> BTreeSet<String> {
    let mut ended: BTreeMap<&str, Micros> = BTreeMap::new();
    for seen in &history.seen {
        if seen.state.is_some_and(State::has_ended) {
            let first = ended.entry(&seen.job).or_insert(seen.span.ended);
            *first = seen.span.ended.min(*first);
        }
    }
    acknowledged(history)
        .into_iter()
        .filter(|(job, begun)| *begun < at && ended.get(job).is_none_or(|end| *end > at))
        .map(|(job, _)| job.to_owned())
        .collect()
}

/// Number of executions of this run's statements. A shared Spark has also run others.
fn executions(evidence: &Evidence) -> usize {
    let submits = evidence.history.submits.iter();
    let markers = submits.map(|submit| submit.work.marker.number()).collect();
    evidence.executions.by_marker(&markers).values().sum()
}
