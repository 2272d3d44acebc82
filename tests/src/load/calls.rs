//! Single API calls. The history gets what their responses show.
//!
//! **Invariant:** nothing is retried here. A call without a response is `Unknown`, unless the
//! connection was refused: then the request cannot have arrived.

use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use reqwest::{Method, RequestBuilder};

use super::targets::Targets;
use crate::evidence::{
    Answer, ExpectedEnd, Outcome, Reading, Recorder, Seen, Span, Submitted, Work,
};
use crate::harness::{Problem, Reply, State, Statement, StatementList, Submit};

const ARROW: &str = "application/vnd.apache.arrow.stream";

/// Result of reading a statement.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// The statement's state.
    Found(State),
    /// There is no statement with this id.
    NotFound,
    /// No response, or one without the statement's state.
    NoResponse,
}

/// An API client that records what it sees.
#[derive(Debug, Clone)]
pub(crate) struct Calls {
    pub(crate) targets: Targets,
    pub(crate) session: Arc<str>,
    pub(crate) recorder: Recorder,
    /// Request timeout.
    pub(crate) patience: Duration,
}

impl Calls {
    /// Sends a request to the next coordinator. `build` adds headers or a body.
    pub(crate) async fn send(
        &self,
        method: Method,
        path: &str,
        build: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> (Span, Result<Reply>) {
        let (api, began) = (self.targets.next(), self.recorder.now());
        let request = build(api.request(method, path)).timeout(self.patience);
        let reply = api.send(request).await;
        (self.recorder.since(began), reply)
    }

    pub(crate) async fn get(&self, path: &str) -> (Span, Result<Reply>) {
        self.send(Method::GET, path, |it| it).await
    }

    /// Submits once.
    pub(crate) async fn submit(&self, work: &Work) -> Answer {
        let path = format!("sessions/{}/statements?wait=0", self.session);
        let mut body = Submit::sql(work.code.clone());
        body.pool.clone_from(&work.pool);
        body.timeout_seconds = work.timeout_seconds.map(f64::from);
        let build = |request: RequestBuilder| match &work.key {
            Some(key) => request.json(&body).header("Idempotency-Key", key),
            None => request.json(&body),
        };
        let (span, reply) = self.send(Method::POST, &path, build).await;
        let answer = answer(&reply);
        self.recorder.record(|history| {
            if let Ok(Some(statement)) = reply.as_ref().map(statement) {
                history
                    .seen
                    .push(observation(&statement.job_id, span, statement.state));
            }
            history.submits.push(Submitted {
                work: work.clone(),
                session: self.session.to_string(),
                span,
                answer: answer.clone(),
            });
        });
        answer
    }

    /// Reads a statement. Waits up to `wait` seconds for its end.
    pub(crate) async fn look(&self, job: &str, wait: u64) -> Lookup {
        let path = format!("statements/{job}?wait={wait}&rows=0");
        let (span, reply) = self.get(&path).await;
        let Ok(reply) = reply else {
            return Lookup::NoResponse;
        };
        if reply.status.as_u16() == 404 {
            let job = job.to_owned();
            let state = None;
            self.recorder
                .record(|history| history.seen.push(Seen { job, span, state }));
            return Lookup::NotFound;
        }
        let Some(found) = self.parse_statement(&reply) else {
            return Lookup::NoResponse;
        };
        let seen = observation(&found.job_id, span, found.state);
        self.recorder.record(|history| history.seen.push(seen));
        Lookup::Found(found.state)
    }

    /// Reads the newest statements of all clients.
    pub(crate) async fn look_at_all(&self) {
        let (span, reply) = self.get("statements?limit=50").await;
        let list = reply.and_then(|reply| reply.json::<StatementList>(&[200]));
        let Ok(list) = list else { return };
        self.recorder.record(|history| {
            let sights = list.statements.iter();
            history.seen.extend(
                sights.map(|statement| observation(&statement.job_id, span, statement.state)),
            );
        });
    }

    /// Requests a cancel. True if it was acknowledged.
    pub(crate) async fn cancel(&self, job: &str) -> bool {
        let path = format!("sessions/{}/statements/{job}/cancel", self.session);
        let (span, reply) = self.send(Method::POST, &path, |it| it).await;
        let found = reply.ok().and_then(|reply| self.parse_statement(&reply));
        let Some(found) = found else { return false };
        self.recorder.record(|history| {
            history
                .seen
                .push(observation(&found.job_id, span, found.state));
            history.cancels.push(found.job_id.clone());
        });
        true
    }

    /// Reads a result as Arrow, and its first rows as JSON. False unless both requests get a
    /// response.
    pub(crate) async fn read(&self, job: &str, wants: Option<&ExpectedEnd>) -> bool {
        let path = format!("statements/{job}/result");
        let arrow = self
            .send(Method::GET, &path, |it| it.header("accept", ARROW))
            .await;
        let page = self.get(&format!("{path}?limit=20")).await;
        let rows = wants.and_then(|wants| match wants {
            ExpectedEnd::Rows(rows) => Some(rows),
            ExpectedEnd::Error(_) | ExpectedEnd::Stop | ExpectedEnd::Written(_) => None,
        });
        let mut all = true;
        for (form, (_, reply)) in [("arrow", arrow), ("json", page)] {
            let Some(reply) = reply.ok().filter(|it| !it.status.is_server_error()) else {
                all = false;
                continue;
            };
            let wrong = match (form, reply.expect(&[200])) {
                (_, Err(error)) => Some(format!("{error:#}")),
                ("arrow", Ok(_)) => rows
                    .and_then(|rows| rows.check(&reply.body).err())
                    .map(|error| format!("{error:#}")),
                _ => None,
            };
            let reading = Reading {
                job: job.to_owned(),
                form: form.to_owned(),
                hash: hash(&reply.body),
                wrong,
            };
            self.recorder
                .record(|history| history.readings.push(reading));
        }
        all
    }

    /// Records that a result could not be read.
    pub(crate) fn cannot_be_read(&self, job: &str) {
        let reading = Reading {
            job: job.to_owned(),
            form: "any".to_owned(),
            hash: 0,
            wrong: Some("cannot be read".to_owned()),
        };
        self.recorder
            .record(|history| history.readings.push(reading));
    }

    /// Parses the statement in a response. Records any other response as odd, except 503.
    fn parse_statement(&self, reply: &Reply) -> Option<Statement> {
        let found = statement(reply);
        if found.is_none() && reply.status.as_u16() != 503 {
            let text = format!("{}: {}", reply.status, reply.text());
            self.recorder.record(|history| history.oddities.push(text));
        }
        found
    }
}

fn observation(job: &str, span: Span, state: State) -> Seen {
    Seen {
        job: job.to_owned(),
        span,
        state: Some(state),
    }
}

fn statement(reply: &Reply) -> Option<Statement> {
    reply.json(&[200, 202]).ok()
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

fn answer(reply: &Result<Reply>) -> Answer {
    let text = match reply {
        Err(error) => format!("{error:#}"),
        Ok(reply) => match statement(reply) {
            Some(statement) => return Answer::Ok(statement.job_id),
            None => format!("{}: {}", reply.status, reply.text()),
        },
    };
    match outcome(reply) {
        Outcome::Refused => Answer::Refused(text),
        Outcome::Ok | Outcome::Unknown => Answer::Unknown(text),
    }
}

/// Result of a call. After a refused connection, or a 503 without `outcome`, nothing was done.
pub(crate) fn outcome(reply: &Result<Reply>) -> Outcome {
    let reply = match reply {
        Ok(reply) => reply,
        Err(error) => {
            let refused = error
                .downcast_ref::<reqwest::Error>()
                .is_some_and(reqwest::Error::is_connect);
            return if refused {
                Outcome::Refused
            } else {
                Outcome::Unknown
            };
        }
    };
    let problem = reply.problem(reply.status.as_u16());
    let has_open_outcome = |problem: &Problem| problem.outcome.is_some();
    match reply.status.as_u16() {
        200..300 => Outcome::Ok,
        400..500 => Outcome::Refused,
        503 if problem
            .as_ref()
            .is_ok_and(|problem| !has_open_outcome(problem)) =>
        {
            Outcome::Refused
        }
        _ => Outcome::Unknown,
    }
}
