//! Checks that reads are linearizable: the newest statement of each session, whose number only
//! rises, and the value of each register.

use std::collections::{BTreeMap, HashMap};

use super::linearizable::{Event, Model, Operation, SearchResult, order};
use super::{Class, Finding, Violation};
use crate::evidence::{Answer, Evidence, Micros, Outcome, Span, Submitted};
use libra_proto::types::JobId;

/// Step limit of one search, which takes a few seconds.
const MAX_STEPS: usize = 400_000;

pub(super) fn check(evidence: &Evidence) -> Finding {
    let (mut violations, mut unknown, mut reads) = (Vec::new(), Vec::new(), 0);
    let sessions = sessions(evidence).into_iter();
    let sessions = sessions.map(|(name, events)| (name, Model::Rising, 0, events));
    let registers = registers(evidence).into_iter();
    let registers = registers.map(|(name, events)| (name, Model::Register, FIRST, events));
    for (name, model, initial, events) in sessions.chain(registers) {
        reads += events.iter().filter(|e| is_read(e)).count();
        match order(model, initial, &events, MAX_STEPS) {
            SearchResult::Order => {}
            SearchResult::None(stuck) => {
                let text = format!("{name}: no order explains {}", describe(&stuck));
                violations.push(Violation::new(Class::Stale, None, text));
            }
            SearchResult::Unknown => unknown.push(name),
        }
    }
    let why = if unknown.is_empty() {
        "no read was made".to_owned()
    } else {
        format!("the search was broken off for {}", unknown.join(", "))
    };
    Finding::of(violations).unless(!unknown.is_empty() || reads == 0, why)
}

/// Initial value of every register.
pub(crate) const FIRST: u64 = 1;

fn is_read(event: &Event) -> bool {
    matches!(event.operation, Operation::Read(_))
}

fn describe(event: &Event) -> String {
    let what = match event.operation {
        Operation::Read(value) => format!("a read of {value}"),
        Operation::Write(value) => format!("a write of {value}"),
    };
    let ended = event.ended.unwrap_or_default();
    format!("{what} from {} to {ended} us", event.began)
}

fn event(span: Span, operation: Operation) -> Event {
    Event {
        began: span.began,
        ended: Some(span.ended),
        operation,
    }
}

fn sessions(evidence: &Evidence) -> BTreeMap<String, Vec<Event>> {
    let history = &evidence.history;
    let mut sessions: BTreeMap<String, Vec<Event>> = BTreeMap::new();
    for newest in &history.newest {
        let events = sessions.entry(newest.session.clone()).or_default();
        events.push(event(newest.span, Operation::Read(newest.job)));
    }
    let found: HashMap<&str, u64> = evidence
        .finals
        .iter()
        .filter_map(|s| Some((s.code.as_str(), s.job_id.parse::<JobId>().ok()?.0)))
        .collect();
    let mut works: BTreeMap<u64, Vec<&Submitted>> = BTreeMap::new();
    for submit in &history.submits {
        let marker = submit.work.marker.number();
        works.entry(marker).or_default().push(submit);
    }
    for attempts in works.values() {
        let Some(first) = attempts.first() else {
            continue;
        };
        // Skip sessions that no client has read.
        let Some(events) = sessions.get_mut(&first.session) else {
            continue;
        };
        events.extend(accepted(attempts, &found));
    }
    sessions
}

/// The period in which a statement was accepted: from the beginning of the first submit to the
/// first acknowledgement.
fn accepted(attempts: &[&Submitted], found: &HashMap<&str, u64>) -> Option<Event> {
    let first = attempts.first()?;
    let began = attempts.iter().map(|attempt| attempt.span.began).min()?;
    let ok = attempts.iter().filter_map(|attempt| match &attempt.answer {
        Answer::Ok(job) => Some((attempt.span.ended, job.parse::<JobId>().ok()?.0)),
        Answer::Refused(_) | Answer::Unknown(_) => None,
    });
    let acknowledged: Option<(Micros, u64)> = ok.min();
    match acknowledged {
        Some((ended, job)) => Some(event(Span { began, ended }, Operation::Write(job))),
        None => Some(Event {
            began,
            ended: None,
            operation: Operation::Write(*found.get(first.work.code.as_str())?),
        }),
    }
}

fn registers(evidence: &Evidence) -> BTreeMap<String, Vec<Event>> {
    let history = &evidence.history;
    let mut registers: BTreeMap<String, Vec<Event>> = BTreeMap::new();
    for write in &history.register_writes {
        let ended = match write.outcome {
            Outcome::Ok => Some(write.span.ended),
            Outcome::Unknown => None,
            Outcome::Refused => continue,
        };
        let events = registers.entry(write.key.clone()).or_default();
        events.push(Event {
            began: write.span.began,
            ended,
            operation: Operation::Write(write.value),
        });
    }
    for read in &history.register_reads {
        let events = registers.entry(read.key.clone()).or_default();
        events.push(event(read.span, Operation::Read(read.value)));
    }
    registers
}
