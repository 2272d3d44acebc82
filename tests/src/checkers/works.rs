//! Compares the submits of each piece of work with the resulting statements and with Spark's
//! executions.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Class, Violation};
use crate::evidence::{Answer, Evidence, ExpectedEnd, Rows, Submitted, Work};
use crate::harness::{State, Statement};

pub(super) fn check(evidence: &Evidence) -> Vec<Violation> {
    let mut checker = Checker::new(evidence);
    checker.works();
    checker.operations();
    checker.violations
}

struct Checker<'a> {
    evidence: &'a Evidence,
    /// Number of executions for each marker.
    ran: BTreeMap<u64, usize>,
    violations: Vec<Violation>,
}

impl<'a> Checker<'a> {
    fn new(evidence: &'a Evidence) -> Self {
        let submits = evidence.history.submits.iter();
        let markers = submits.map(|s| s.work.marker.number()).collect();
        Self {
            evidence,
            ran: evidence.executions.by_marker(&markers),
            violations: Vec::new(),
        }
    }

    fn record(&mut self, class: Class, job: Option<&str>, text: String) {
        self.violations.push(Violation::new(class, job, text));
    }

    fn works(&mut self) {
        let mut submits: BTreeMap<u64, Vec<&Submitted>> = BTreeMap::new();
        for submit in &self.evidence.history.submits {
            let marker = submit.work.marker.number();
            submits.entry(marker).or_default().push(submit);
        }
        let mut finals: HashMap<&str, Vec<&Statement>> = HashMap::new();
        for statement in &self.evidence.finals {
            finals.entry(&statement.code).or_default().push(statement);
        }
        for attempts in submits.values() {
            let Some(first) = attempts.first() else {
                continue;
            };
            let found = finals.get(first.work.code.as_str());
            self.work(&first.work, attempts, found.map_or(&[], Vec::as_slice));
        }
    }

    fn work(&mut self, work: &Work, attempts: &[&Submitted], found: &[&Statement]) {
        let acknowledged: BTreeSet<&str> = attempts
            .iter()
            .filter_map(|attempt| match &attempt.answer {
                Answer::Ok(job) => Some(job.as_str()),
                Answer::Refused(_) | Answer::Unknown(_) => None,
            })
            .collect();
        for job in &acknowledged {
            match found.iter().find(|statement| statement.job_id == *job) {
                None => self.record(Class::Lost, Some(job), "acknowledged, not found".into()),
                Some(statement) if !statement.state.has_ended() => {
                    let text = format!("still {} at the end", statement.state);
                    self.record(Class::Lost, Some(job), text);
                }
                Some(_) => {}
            }
        }
        let jobs: BTreeSet<&str> = found.iter().map(|s| s.job_id.as_str()).collect();
        let all: BTreeSet<&str> = jobs.union(&acknowledged).copied().collect();
        if all.len() > 1 {
            let class = if work.key.is_some() {
                Class::Key
            } else {
                Class::Doubled
            };
            let text = format!("{all:?} of one work {:?}", work.code);
            self.record(class, all.first().copied(), text);
        }
        let refused = |attempt: &&Submitted| matches!(attempt.answer, Answer::Refused(_));
        if attempts.iter().all(refused) && !jobs.is_empty() {
            let text = format!("{jobs:?}: every submit was refused");
            self.record(Class::Phantom, jobs.first().copied(), text);
        }
        self.ends(work, found);
    }

    fn ends(&mut self, work: &Work, found: &[&Statement]) {
        let ran = self.ran.get(&work.marker.number()).copied().unwrap_or(0);
        let job = found.first().map(|statement| statement.job_id.as_str());
        if ran > self.max_executions(work) {
            let text = format!("{ran} executions of {:?}", work.code);
            self.record(Class::Doubled, job, text);
        }
        if found.is_empty() && ran > 0 {
            let text = format!("{ran} executions of {:?}, no statement", work.code);
            self.record(Class::Phantom, None, text);
        }
        for statement in found.iter().filter(|statement| statement.state.has_ended()) {
            if let Some(text) = self.wrong_end(work, statement, ran) {
                self.record(Class::WrongEnd, Some(&statement.job_id), text);
            }
        }
    }

    fn max_executions(&self, work: &Work) -> usize {
        let writes = matches!(work.wants, ExpectedEnd::Written(_));
        if self.evidence.spark_died() && !writes {
            2
        } else {
            1
        }
    }

    fn wrong_end(&self, work: &Work, statement: &Statement, ran: usize) -> Option<String> {
        let has_run = (1..=self.max_executions(work)).contains(&ran);
        let class = statement.error_class();
        let state = statement.state;
        let was_cancelled = self.evidence.history.cancels.contains(&statement.job_id);
        let is_unknown = class == Some("LIBRA_OUTCOME_UNKNOWN");
        let actual = format!("{state}, error class {class:?}, executions {ran}");
        let is_expected = match &work.wants {
            ExpectedEnd::Rows(rows) => {
                state == State::Succeeded && has_run && is_complete(rows, statement)
            }
            ExpectedEnd::Error(wanted) => {
                state == State::Failed && class == Some(wanted.as_str()) && has_run
            }
            ExpectedEnd::Stop => {
                // A statement that was cancelled in the queue must never reach Spark.
                let kept = statement.started_at.is_some() || ran == 0;
                // A node that is cut off from Spark cannot know the outcome of the statement.
                let cut_off = is_unknown
                    && self
                        .evidence
                        .injections
                        .iter()
                        .any(|it| !it.cancels_reach_spark);
                (state == State::Cancelled && kept || cut_off) && was_cancelled
            }
            // `writes` checks the written rows.
            ExpectedEnd::Written(_) => {
                let timed = work.timeout_seconds.is_some();
                match state {
                    State::Succeeded => ran == 1,
                    State::Cancelled => was_cancelled,
                    State::Failed if is_unknown => was_cancelled || timed,
                    State::Failed => timed && class == Some("LIBRA_TIMEOUT"),
                    State::Unspecified | State::Queued | State::Running => false,
                }
            }
        };
        let explained = state == State::Failed
            && class.is_some_and(|class| self.evidence.tolerated.iter().any(|t| t == class));
        (!is_expected && !explained).then(|| format!("{:?} wanted; {actual}", work.wants))
    }

    /// Checks that each operation ran at most once, if Spark's record has operation ids. Reads that run again after the loss
    /// of a server keep their ids.
    fn operations(&mut self) {
        let evidence = self.evidence;
        if evidence.spark_died() {
            return;
        }
        let jobs: HashMap<&str, &str> = evidence
            .finals
            .iter()
            .map(|statement| (statement.operation_id.as_str(), statement.job_id.as_str()))
            .collect();
        for (id, times) in evidence.executions.operations() {
            if times > 1 {
                let text = format!("{times} executions of operation {id}");
                self.record(Class::Doubled, jobs.get(id).copied(), text);
            }
        }
    }
}

/// Whether the statement reports a complete result.
fn is_complete(rows: &Rows, statement: &Statement) -> bool {
    let result = statement.result.as_ref();
    result.is_some_and(|result| result.row_count == rows.count && !result.truncated)
}
