//! Spark servers are killed at random while users set and read the state of their sessions, and write. Sometimes a coordinator
//! crashes at the same moment.
//!
//! **Invariants:** after a kill, each session has the settings and views that it had before. No write runs twice, and each
//! successful write has run.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use super::steps::{self, pause};
use super::{Options, Scenario};
use crate::fault_loop::Client;
use crate::harness::{Api, Cluster, State, Statement, Submit};
use crate::report::Report;
use crate::rng::Rng;
use crate::stub::engine::Settings;
use crate::stub::server::StubSpark;

/// A statement can wait for two lost servers.
const TIME_LIMIT: Duration = Duration::from_secs(60);
/// The longest time between two kills, and the longest time for which a killed server is gone.
const MAX_PAUSE_MS: u64 = 600;
const MAX_DOWN_MS: u64 = 4_000;
/// The coordinator with this id crashes with every hundredth kill. No user is connected to it.
const CRASHING: u64 = 3;
const KILLS_PER_CRASH: usize = 100;
const BURST: usize = 5;
const READS: &str = "reads of settings and views";

/// Kills stub servers of Spark while users change their sessions and write: 1,000 kills (short: 25).
#[derive(Debug, clap::Args)]
pub(super) struct LostServers {
    /// Number of Spark servers.
    #[arg(long, default_value_t = 3)]
    servers: usize,
    /// Number of users, each with a session of their own.
    #[arg(long, default_value_t = 8)]
    users: usize,
}

/// A user with a session of their own.
struct User {
    api: Api,
    session: String,
    /// The values that the setting and the view can have. More than one only after an unknown outcome.
    values: [Vec<u64>; 2],
    /// The SQL of each write.
    writes: Vec<String>,
}

impl User {
    async fn run(&self, sql: &str, report: &mut Report) -> Result<Statement> {
        let ended = self
            .api
            .run(&self.session, &Submit::sql(sql), TIME_LIMIT)
            .await?;
        let end = match ended.error_class() {
            Some(class) => class.to_owned(),
            None => format!("{:?}", ended.state).to_lowercase(),
        };
        report.add(format!("statements: {end}"), 1);
        Ok(ended)
    }
}

impl Client for User {
    /// Changes the setting or the view, reads both, and writes a row.
    async fn step(&mut self, report: &mut Report) -> Result<()> {
        let number = self.writes.len() as u64 + 1;
        let object = usize::from(number.is_multiple_of(2));
        let change = [
            format!("SET user.number = {number}"),
            format!("CREATE OR REPLACE TEMP VIEW mine AS SELECT {number}"),
        ];
        let ended = self.run(&change[object], report).await?;
        let has_succeeded = ended.state == State::Succeeded;
        if has_succeeded {
            self.values[object].clear();
        }
        // If the outcome of the first change is unknown, there may be nothing to read yet.
        if has_succeeded || !self.values[object].is_empty() {
            self.values[object].push(number);
        }
        for (object, query) in ["SET user.number", "SELECT * FROM mine"].iter().enumerate() {
            if self.values[object].is_empty() {
                continue;
            }
            let mut read = self.run(query, report).await?;
            while read.state != State::Succeeded {
                // It has lost two servers.
                ensure!(
                    read.error_class() == Some("LIBRA_OUTCOME_UNKNOWN"),
                    "{query}: {:?}",
                    read.error
                );
                read = self.run(query, report).await?;
            }
            report.add(READS, 1);
            let rows = serde_json::to_value(&read.result)?["rows"].clone();
            let value = rows[0]
                .as_array()
                .and_then(|row| steps::number(row.last()?));
            if !value.is_some_and(|value| self.values[object].contains(&value)) {
                let (session, expected) = (&self.session, &self.values[object]);
                let fault = format!("{session}, `{query}`: {rows}, not {expected:?}");
                report.broken(fault);
            }
        }
        let write = format!("INSERT INTO written SELECT {number} /* {} */", self.session);
        let written = self.run(&write, report).await?;
        report.wrote(&write, written.state == State::Succeeded);
        self.writes.push(write);
        Ok(())
    }
}

impl Scenario for LostServers {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let settings = Settings {
            keeps_state: true,
            tables: vec!["written".to_owned()],
            ..Settings::default()
        };
        let servers = (0..self.servers).map(|_| StubSpark::start(settings.clone()));
        let servers = try_join_all(servers).await?;
        let addresses: Vec<String> = servers.iter().map(StubSpark::connection_string).collect();
        let cluster = Cluster::on(&addresses.join(",")).isolated(self.users);
        let cluster = cluster.start().await?;
        let apis = [cluster.api(1)?, cluster.api(2)?];
        let users = (0..self.users).map(|number| User {
            api: apis[number % apis.len()].clone(),
            session: format!("user-{number}"),
            values: Default::default(),
            writes: Vec::new(),
        });
        let mut users: Vec<_> = users.collect();
        let kill = async |turn: usize, rng: &mut Rng| {
            pause(rng, MAX_PAUSE_MS).await;
            let server = &servers[rng.below(servers.len() as u64) as usize];
            server.configure(|settings| settings.restart_ms = rng.below(MAX_DOWN_MS));
            server.restart_driver();
            if turn.is_multiple_of(KILLS_PER_CRASH) {
                cluster.crash(CRASHING)?;
            }
            anyhow::Ok("kill of a Spark server".to_owned())
        };
        options
            .fault_loop((25, 1_000), BURST)
            .run(&mut users, kill, report)
            .await?;
        let mut executions = BTreeMap::new();
        for user in users {
            let moves = user.api.session(&user.session).await?.moves.len();
            report.add("moves of sessions", moves);
            for write in user.writes {
                let runs = servers
                    .iter()
                    .map(|server| server.ledger(|it| it.count_of_code(&write)));
                let runs: usize = runs.sum();
                executions.insert(write, runs as u64);
            }
        }
        report.check_writes(executions);
        report.require(READS, 1);
        Ok(())
    }
}
