//! One attempt of a write, from its planning to its answer.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{Lock, WriteRequest};
use libra_proto::types::LockReport;
use serde_json::json;
use tokio::time::timeout;

use super::process::{State, Status};
use super::{Format, Phase, Process, Receipt, Write, change};
use crate::stub::engine::{Caller, SparkError};
use crate::stub::shared::Shared;

/// Starts an operation that the engine has accepted, if it is a write to the lake and new to the process.
pub(in crate::stub) fn start(
    shared: Arc<Shared>,
    process: Process,
    caller: Caller,
    operation: String,
    sql: &str,
) -> Option<()> {
    let key = (caller.session_id.clone(), operation);
    if process.state.borrow().attempts.contains_key(&key) {
        return None;
    }
    let (write, number) = process.lake.update(sql, |it| {
        it.attempts.push(Phase::Planning);
        (it.write.clone(), it.attempts.len() - 1)
    })?;
    change(&process.state, |it| {
        it.attempts.insert(key.clone(), Status::default())
    });
    let mut attempt = Attempt {
        name: format!("{}/{}/{}", key.0, key.1, caller.user_id),
        delay: write.delays.get(number).copied(),
        process: process.clone(),
        sql: sql.to_owned(),
        shared,
        caller,
        key,
        write,
        number,
    };
    tokio::spawn(async move {
        tokio::select! {
            biased;
            () = process.until(|it| it.is_dead) => {}
            result = attempt.run() => attempt.end(result),
        }
    });
    Some(())
}

struct Attempt {
    shared: Arc<Shared>,
    process: Process,
    caller: Caller,
    /// Spark session and operation.
    key: (String, String),
    /// As in [`WriteRequest::attempt`].
    name: String,
    sql: String,
    write: Write,
    /// 0 for the first attempt.
    number: usize,
    delay: Option<(Phase, Duration)>,
}

impl Attempt {
    async fn run(&mut self) -> Result<(), SparkError> {
        let (lake, format) = (self.process.lake.clone(), self.write.format);
        self.work(Phase::Planning).await?;
        let schema = self
            .shared
            .with(|engine, _| engine.current_schema(&self.caller));
        let schema = schema.ok_or_else(|| error("the session is closed"))?;
        let table = format!("{schema}.{}", self.write.table);
        lake.update(&self.sql, |it| {
            it.table = it.table.take().or(Some(table.clone()))
        });
        if format != Format::Jdbc {
            self.request(None);
        }
        self.work(Phase::Computing).await?;
        for tries in 0.. {
            let version = lake.next_version(&table);
            let commit = Receipt {
                format,
                table: table.clone(),
                version,
                sql: self.sql.clone(),
                attempt: self.number,
            };
            let receipt = json!(commit).to_string();
            match format {
                Format::Jdbc => {}
                Format::Iceberg if tries > 0 => {}
                Format::Iceberg | Format::DeltaOnHdfs => self.get_grant(None, receipt).await?,
                Format::DeltaOnS3 => {
                    self.get_grant(Some(format!("{table}/{version}")), receipt)
                        .await?
                }
                Format::Files => {
                    self.get_grant(Some(format!("{table}/")), String::new())
                        .await?
                }
            }
            self.set_status(|it| it.is_in_commit = true);
            if format != Format::DeltaOnS3 || lake.next_version(&table) == version {
                self.work(Phase::Granted).await?;
                let request = tokio::spawn(lake.clone().commit(commit, self.enter(Phase::Sent)));
                let has_won = request.await.unwrap_or_default();
                self.process.until_awake().await;
                if has_won {
                    break;
                }
            }
            self.unlock();
        }
        self.unlock();
        self.work(Phase::Committed).await
    }

    fn end(&self, result: Result<(), SparkError>) {
        self.unlock();
        self.set_status(|it| it.has_ended = true);
        self.shared
            .with(|engine, now| engine.end_command(now, &self.caller, &self.key.1, result));
    }

    fn set_status(&self, set: impl FnOnce(&mut Status)) {
        change(&self.process.state, |it| {
            it.attempts.get_mut(&self.key).map(set)
        });
    }

    /// Returns how long the phase takes.
    fn enter(&mut self, phase: Phase) -> Duration {
        self.process
            .lake
            .update(&self.sql, |it| it.attempts[self.number] = phase);
        let delay = self.delay.take_if(|it| it.0 == phase);
        delay.map_or(Duration::ZERO, |it| it.1)
    }

    async fn work(&mut self, phase: Phase) -> Result<(), SparkError> {
        let _ = timeout(self.enter(phase), self.until(|_| false)).await;
        self.until(|_| true).await
    }

    /// Waits for the condition, and for the end of a pause. Fails if the attempt is stopped.
    async fn until(&self, condition: impl Fn(&State) -> bool) -> Result<(), SparkError> {
        let is_stopped = |it: &State| it.attempts[&self.key].is_stopped;
        self.process
            .until(|it| is_stopped(it) || condition(it))
            .await;
        self.process.until_awake().await;
        if is_stopped(&self.process.state.borrow()) {
            return Err(SparkError::job_cancelled());
        }
        Ok(())
    }

    /// Changes the next report. Returns its sequence number.
    fn report(&self, add: impl FnOnce(&mut LockReport)) -> u64 {
        change(&self.process.state, |it| {
            it.report.sequence += 1;
            add(&mut it.report);
            it.report.sequence
        })
    }

    /// Reports that the attempt is guarded. With a receipt, even an empty one, it asks for a grant.
    fn request(&self, receipt: Option<String>) -> u64 {
        self.report(|report| {
            let own = report.locks.iter_mut().filter(|it| it.attempt == self.name);
            own.for_each(|it| it.has_grant = true);
            report.writes.push(WriteRequest {
                id: report.sequence,
                attempt: self.name.clone(),
                asks_for_grant: receipt.is_some(),
                receipt: receipt.unwrap_or_default(),
                ..WriteRequest::default()
            });
        })
    }

    async fn get_grant(&self, lock: Option<String>, receipt: String) -> Result<(), SparkError> {
        let lock = lock.map(|name| {
            self.report(|it| {
                it.locks.push(Lock {
                    id: it.sequence,
                    name,
                    is_exclusive: true,
                    operation: self.key.1.clone(),
                    attempt: self.name.clone(),
                    late_request_ms: match self.write.format {
                        Format::DeltaOnS3 => super::MAX_REQUEST_TIME.as_millis() as u64,
                        _ => 0,
                    },
                    ..Lock::default()
                })
            })
        });
        let has_lock = |state: &State| {
            let mut locks = state.answer.locks.iter();
            lock.is_none_or(|id| locks.any(|it| it.id == id && it.waits_for.is_empty()))
        };
        self.until(has_lock).await?;
        let id = self.request(Some(receipt));
        self.until(|it| it.answer.sequence >= id).await?;
        let state = self.process.state.borrow();
        if state.refused.contains(&id) {
            return Err(error("the grant is refused"));
        }
        has_lock(&state)
            .then_some(())
            .ok_or_else(|| error("the lock is lost"))
    }

    fn unlock(&self) {
        if matches!(self.write.format, Format::Files | Format::DeltaOnS3) {
            self.report(|report| report.locks.retain(|it| it.attempt != self.name));
        }
    }
}

fn error(text: &str) -> SparkError {
    SparkError::new("STUB_CANNOT_COMMIT", text, "40001")
}
