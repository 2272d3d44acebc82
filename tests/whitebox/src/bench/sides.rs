//! The two compared ways to run a statement: directly on Spark Connect, and through Libra.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use libra_actors::ports::ResultPart;
use libra_actors::spark::{Body, Client, ClientOptions, ServerAddress, SparkSession};
use reqwest::Method;
use reqwest::header::ACCEPT;
use uuid::Uuid;

use libra_tests::harness::{Api, State, Statement, Submit};

/// Time limit of a statement or a download.
pub(super) const LIMIT: Duration = Duration::from_secs(900);

pub(super) const ARROW: &str = "application/vnd.apache.arrow.stream";

/// The order of the sides in a turn. It alternates, so that none has an advantage.
pub(super) fn order(turn: usize) -> [&'static str; 2] {
    if turn.is_multiple_of(2) {
        ["direct", "libra"]
    } else {
        ["libra", "direct"]
    }
}

/// Size of a result that was read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Taken {
    pub(super) rows: u64,
    pub(super) bytes: u64,
}

/// A direct connection to Spark: one Spark session for all clients.
#[derive(Debug, Clone)]
pub(super) struct Direct {
    session: SparkSession,
}

impl Direct {
    pub(super) async fn open(remote: &str) -> Result<Self> {
        let client = Client::new(&ServerAddress::parse(remote)?, ClientOptions::default())?;
        let id = Uuid::new_v4().to_string();
        let incarnation = client.open(&id, &BTreeMap::new()).await?;
        let session = client.session(&incarnation);
        Ok(Self { session })
    }

    /// Runs a statement and reads its whole result. Like Spark's own clients, releases the
    /// operation while the next one runs.
    pub(super) async fn run(&self, sql: &str) -> Result<Taken> {
        self.run_with(sql, || ()).await
    }

    /// Like [`Self::run`], and calls `on_batch` for each received batch.
    pub(super) async fn run_with(&self, sql: &str, mut on_batch: impl FnMut()) -> Result<Taken> {
        let operation = Uuid::new_v4().to_string();
        let mut stream = self.session.execute(&operation, sql, "").await?;
        let mut taken = Taken::default();
        let mut last = String::new();
        loop {
            match stream.next().await? {
                Some(response) => {
                    last = response.response_id;
                    match response.body {
                        Body::Result(ResultPart::Batch { rows, data, .. }) => {
                            on_batch();
                            taken.rows += rows;
                            taken.bytes += data.len() as u64;
                        }
                        Body::Result(ResultPart::Chunk {
                            rows, data, last, ..
                        }) => {
                            on_batch();
                            taken.rows += if last { rows } else { 0 };
                            taken.bytes += data.len() as u64;
                        }
                        Body::Result(ResultPart::Complete) => break,
                        Body::Result(ResultPart::Schema(_))
                        | Body::Progress { .. }
                        | Body::Other => {}
                    }
                }
                // Spark ends every stream after some time or 1 GB.
                None => stream = self.session.reattach(&operation, Some(&last)).await?,
            }
        }
        let session = self.session.clone();
        tokio::spawn(async move { session.release(&operation).await });
        Ok(taken)
    }

    pub(super) async fn close(&self) -> Result<()> {
        Ok(self.session.release_session().await?)
    }
}

/// A connection through Libra.
#[derive(Debug, Clone)]
pub(super) struct Through {
    pub(super) api: Api,
    pub(super) session: String,
}

impl Through {
    pub(super) fn new(api: &Api, session: &str) -> Self {
        Self {
            api: api.clone(),
            session: session.to_owned(),
        }
    }

    /// Runs a statement and reads its rows.
    pub(super) async fn run(&self, sql: &str) -> Result<Statement> {
        self.submit(sql, 1000).await
    }

    /// Runs a statement and reads its whole result while Spark sends it. Calls `on_chunk` for each
    /// received chunk.
    pub(super) async fn follow(
        &self,
        sql: &str,
        accept: &str,
        mut on_chunk: impl FnMut(Bytes) -> Result<()>,
    ) -> Result<Taken> {
        let submitted = self.api.submit(&self.session, &Submit::sql(sql)).await?;
        let job = &submitted.job_id;
        let path = format!("statements/{job}/result?follow=true");
        let request = self.api.request(Method::GET, &path).header(ACCEPT, accept);
        let mut response = request.timeout(LIMIT).send().await?.error_for_status()?;
        let mut bytes = 0;
        while let Some(part) = response.chunk().await? {
            bytes += part.len() as u64;
            on_chunk(part)?;
        }
        let ended = self.api.ended(job, LIMIT).await?;
        let result = ended.result.context("no result")?;
        ensure!(!result.truncated, "the result was cut");
        let rows = result.row_count;
        Ok(Taken { rows, bytes })
    }

    async fn submit(&self, sql: &str, rows: u32) -> Result<Statement> {
        let path = format!("sessions/{}/statements?wait=60&rows={rows}", self.session);
        let request = self.api.request(Method::POST, &path);
        let request = request.json(&Submit::sql(sql));
        let mut statement: Statement = self.api.send(request).await?.json(&[200, 202])?;
        if !statement.state.has_ended() {
            statement = self.api.ended(&statement.job_id, LIMIT).await?;
        }
        if statement.state != State::Succeeded {
            bail!("{sql}: {} {:?}", statement.state, statement.error);
        }
        Ok(statement)
    }
}
