//! Spark servers are killed at random while users set and read the state of their sessions, and write. Sometimes a coordinator
//! crashes at the same moment.
//!
//! **Invariants:** after a kill, each session has the settings and views that it had before. No write runs twice, and each
//! successful write has run.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::{try_join, try_join_all};

use super::steps::{self, pause};
use super::{Options, Scenario};
use crate::dice::Dice;
use crate::harness::{Api, Cluster, State, Statement, Submit, until};
use crate::report::Report;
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
/// After so many kills, the next one waits until a user has read their state. On a busy machine none would get that far.
const KILLS_PER_READ: usize = 5;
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
struct User<'a, 'r> {
    api: Api,
    session: String,
    /// The values that the setting and the view can have. More than one only after an unknown outcome.
    values: [Vec<u64>; 2],
    /// Each write, and whether it has certainly succeeded.
    writes: Vec<(String, bool)>,
    report: &'a RefCell<&'r mut Report>,
}

impl User<'_, '_> {
    async fn run(&mut self, sql: &str) -> Result<Statement> {
        let ended = self
            .api
            .run(&self.session, &Submit::sql(sql), TIME_LIMIT)
            .await?;
        let end = match ended.error_class() {
            Some(class) => class.to_owned(),
            None => format!("{:?}", ended.state).to_lowercase(),
        };
        self.report
            .borrow_mut()
            .add(format!("statements: {end}"), 1);
        Ok(ended)
    }

    /// Changes the setting or the view, reads both, and writes a row.
    async fn work(&mut self, number: u64) -> Result<()> {
        let object = usize::from(number.is_multiple_of(2));
        let change = [
            format!("SET user.number = {number}"),
            format!("CREATE OR REPLACE TEMP VIEW mine AS SELECT {number}"),
        ];
        let ended = self.run(&change[object]).await?;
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
            let mut read = self.run(query).await?;
            while read.state != State::Succeeded {
                // It has lost two servers.
                ensure!(
                    read.error_class() == Some("LIBRA_OUTCOME_UNKNOWN"),
                    "{query}: {:?}",
                    read.error
                );
                read = self.run(query).await?;
            }
            self.report.borrow_mut().add(READS, 1);
            let rows = serde_json::to_value(&read.result)?["rows"].clone();
            let value = rows[0]
                .as_array()
                .and_then(|row| steps::number(row.last()?));
            if !value.is_some_and(|value| self.values[object].contains(&value)) {
                let (session, expected) = (&self.session, &self.values[object]);
                let fault = format!("{session}, `{query}`: {rows}, not {expected:?}");
                self.report.borrow_mut().broken(fault);
            }
        }
        let write = format!("INSERT INTO written SELECT {number} /* {} */", self.session);
        let written = self.run(&write).await?;
        self.writes.push((write, written.state == State::Succeeded));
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
        let cluster = Cluster::on(&addresses.join(","))
            .isolated(self.users)
            .nodes(3);
        let cluster = cluster.start().await?;
        let apis = [cluster.api(1)?, cluster.api(2)?];
        let report = &RefCell::new(report);
        let has_ended = AtomicBool::new(false);
        let users = (0..self.users).map(|number| {
            let (api, has_ended) = (apis[number % apis.len()].clone(), &has_ended);
            async move {
                let mut user = User {
                    api,
                    session: format!("user-{number}"),
                    values: Default::default(),
                    writes: Vec::new(),
                    report,
                };
                let mut number = 0;
                while !has_ended.load(Ordering::Relaxed) {
                    number += 1;
                    user.work(number)
                        .await
                        .with_context(|| user.session.clone())?;
                }
                Ok::<_, anyhow::Error>(user)
            }
        });
        let kills = async {
            let mut dice = Dice::new(options.seed, 0);
            for kill in 0..options.count(25, 1_000) {
                pause(&mut dice, MAX_PAUSE_MS).await;
                let server = &servers[dice.below(servers.len() as u64) as usize];
                server.configure(|settings| settings.restart_ms = dice.below(MAX_DOWN_MS));
                server.restart_driver();
                report.borrow_mut().add("kills: Spark server", 1);
                if kill % KILLS_PER_CRASH == 0 {
                    cluster.crash(CRASHING)?;
                }
                let reads = || report.borrow().count(READS);
                let before = reads();
                if kill % KILLS_PER_READ == 0 {
                    until("a read", TIME_LIMIT, || async { Ok(reads() > before) }).await?;
                }
            }
            has_ended.store(true, Ordering::Relaxed);
            Ok::<_, anyhow::Error>(())
        };
        let (users, ()) = try_join(try_join_all(users), kills).await?;
        for user in users {
            let moves = user.api.session(&user.session).await?.moves.len();
            let mut report = report.borrow_mut();
            report.add("moves of sessions", moves);
            for (write, succeeded) in user.writes {
                let runs = servers
                    .iter()
                    .map(|server| server.ledger(|it| it.count_of_code(&write)));
                report.check_once(&write, runs.sum::<usize>() as u64, succeeded);
            }
        }
        Ok(())
    }
}
