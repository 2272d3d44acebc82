//! Writes whose Spark servers are killed, paused, or still commit behind a closed port.
//!
//! **Invariants (I21, I22):** each statement ends. No write takes effect twice, or in another table than its name first meant.
//! After `written: yes` its row is there, and after `written: no` it never is.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use libra_proto::admin::AddServerRequest;
use libra_proto::registry::{StatementRecord, StatementState, Written};
use libra_proto::types::JobId;
use libra_service::{BackgroundService, Caller, ServiceError};
use libra_tests::stub::lake::{Format, MAX_REQUEST_TIME, Phase, Write};
use libra_tests::stub::net::Mode;
use tokio::time::{Instant, sleep};

use super::seeds::number;
use super::spark;
use super::work::submission;
use super::world::{NODES, Setup, World};

const SECOND: Duration = Duration::from_secs(1);
/// Longer than two recoveries that both reach their time limit.
const MAX_WAIT: Duration = Duration::from_mins(20);
/// The tables are checked after each round of random writes and faults.
const ROUND: Duration = Duration::from_mins(15);
const A_WHILE: Duration = Duration::from_secs(30);
const SESSIONS: [&str; 4] = ["ann", "bob", "carol", "dave"];
const FORMATS: [Format; 5] = [
    Format::Jdbc,
    Format::Files,
    Format::DeltaOnHdfs,
    Format::DeltaOnS3,
    Format::Iceberg,
];
const PHASES: [Phase; 5] = [
    Phase::Planning,
    Phase::Computing,
    Phase::Granted,
    Phase::Sent,
    Phase::Committed,
];

const REPEATED: &str = "succeeded in a second attempt";
const RECOVERED: &str = "recovered";
const UNKNOWN: &str = "LIBRA_OUTCOME_UNKNOWN";

/// Long ticks and heartbeats make simulated time cheap. The first settings are those of [`FIXED`].
pub(crate) const LAUNCHED: Setup = Setup {
    tick: Duration::from_millis(200),
    max_latency: Duration::from_millis(200),
    duration: Duration::MAX,
    launches_servers: true,
    has_lake: true,
    settings: &[
        "libra.cluster.heartbeat-ms=2000",
        "libra.cluster.election-ms=5000,8000",
        "libra.cluster.lease-ms=12000",
        "libra.scheduler.slots=20",
        "spark.launch.master=local[2]",
        "spark.launch.config.spark.sql.catalogImplementation=hive",
        "spark.server-groups.default.sharing=per-session",
        "spark.server-groups.default.max=2",
        "spark.server-groups.default.slots=20",
        "spark.server-groups.default.max-age-hours=0.1",
    ],
};

pub(crate) const FIXED: Setup = Setup {
    launches_servers: false,
    settings: LAUNCHED.settings.split_at(4).0,
    ..LAUNCHED
};

/// The default timings, with which a failover is shorter than the 10 s that a `USE` may wait.
pub(crate) const QUICK_FAILOVER: Setup = Setup {
    tick: Duration::from_millis(10),
    max_latency: Duration::from_millis(10),
    settings: &[],
    ..FIXED
};

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// A fixed server is back after the time of the fault.
    Kill,
    /// The process still commits, although its successor answers, or the cluster manager says that it has ended.
    ClosedPort,
    Pause,
}

pub(crate) async fn writes_survive_a_killed_server(world: World) -> Result<()> {
    Box::pin(
        Script::start(world)
            .await?
            .in_each_phase(Fault::Kill, SECOND),
    )
    .await
}

/// No client waits for an end, and each statement goes to any node. Each `USE` passes the writes that still compute.
pub(crate) async fn writes_keep_the_schema_of_their_use_if_nodes_crash(world: World) -> Result<()> {
    let script = Script::start(world).await?;
    let (world, session) = (&script.world, SESSIONS[0]);
    let mut writes = Vec::new();
    for (round, schema) in ["a", "b", "c"].into_iter().enumerate() {
        let sql = world.lake().sql_of(Write {
            format: Format::Iceberg,
            table: format!("t{round}"),
            delays: vec![(Phase::Computing, A_WHILE)],
        });
        script.submit(session, &format!("USE {schema}")).await?;
        writes.push(script.submit(session, &sql).await?);
        let owner = world.owner(NODES[0], session).await?.0;
        let victim = (round > 0).then_some(owner);
        if let Some(victim) = victim {
            world.crash(victim).await;
        }
        let table = || world.lake().progress(&sql).and_then(|it| it.table);
        world
            .until("the write has begun", || async { Ok(table().is_some()) })
            .await?;
        ensure!(
            table() == Some(format!("{schema}.t{round}")),
            "{:?}",
            table()
        );
        if let Some(victim) = victim {
            world.bounce(victim).await;
            world.ready().await?;
        }
    }
    let ends = try_join_all(writes.into_iter().map(|it| script.outcome(it))).await?;
    ensure!(ends == ["succeeded"; 3], "{ends:?}");
    let writes = script.writes.borrow().clone();
    let (starts, ends) = (
        writes.iter().map(|it| it.started_at_ms),
        writes.iter().map(|it| it.completed_at_ms),
    );
    ensure!(starts.max() < ends.min(), "the writes have not overlapped");
    script.check_rows()
}

pub(crate) async fn a_closed_port_does_not_confirm_termination(world: World) -> Result<()> {
    Box::pin(
        Script::start(world)
            .await?
            .in_each_phase(Fault::ClosedPort, MAX_REQUEST_TIME),
    )
    .await
}

pub(crate) async fn long_writes_survive_random_faults_of_fixed_servers(world: World) -> Result<()> {
    let script = Script::start(world).await?;
    let second = AddServerRequest {
        connection: format!("sc://{}:{}", spark::HOST, spark::SECOND_PORT),
        ..AddServerRequest::default()
    };
    script
        .call(|service, caller| async move { service.servers.add_server(&caller, second).await })
        .await?;
    Box::pin(script.random_rounds()).await
}

pub(crate) async fn long_writes_survive_random_faults_of_launched_servers(
    world: World,
) -> Result<()> {
    Box::pin(Script::start(world).await?.random_rounds()).await
}

struct Script {
    world: World,
    /// The writes that have ended.
    writes: RefCell<Vec<Arc<StatementRecord>>>,
    /// The `USE` statements that have failed. Only the first attempt of a write beside one may have seen its schema.
    lost_uses: RefCell<Vec<Arc<StatementRecord>>>,
    counts: RefCell<BTreeMap<String, u64>>,
}

impl Script {
    async fn start(world: World) -> Result<Self> {
        world.ready().await?;
        Ok(Self {
            world,
            writes: RefCell::default(),
            lost_uses: RefCell::default(),
            counts: RefCell::default(),
        })
    }

    /// One fault hits writes in different phases. Each has only one right outcome.
    async fn in_each_phase(&self, fault: Fault, time: Duration) -> Result<()> {
        let unless_it_commits = if matches!(fault, Fault::Kill) {
            REPEATED
        } else {
            RECOVERED
        };
        let cases = [
            (Format::Jdbc, Phase::Computing, UNKNOWN),
            (Format::Files, Phase::Computing, REPEATED),
            (Format::Files, Phase::Committed, UNKNOWN),
            (Format::DeltaOnHdfs, Phase::Sent, REPEATED),
            (Format::DeltaOnHdfs, Phase::Committed, RECOVERED),
            (Format::DeltaOnS3, Phase::Sent, RECOVERED),
            (Format::Iceberg, Phase::Granted, unless_it_commits),
            (Format::Iceberg, Phase::Sent, unless_it_commits),
        ];
        let lake = self.world.lake();
        let jobs = cases.map(async |(format, phase, _)| {
            let (table, delays) = (
                format!("{format:?}{phase:?}"),
                vec![(phase, MAX_REQUEST_TIME)],
            );
            let sql = lake.sql_of(Write {
                format,
                table,
                delays,
            });
            let job = self.submit(SESSIONS[0], &sql).await?;
            let is_there =
                || async { Ok(lake.progress(&sql).is_some_and(|it| it.attempts == [phase])) };
            self.world
                .until(&format!("{job} is {phase:?}"), is_there)
                .await?;
            anyhow::Ok(job)
        });
        let jobs = try_join_all(jobs).await?;
        let ends = try_join_all(jobs.into_iter().map(|it| self.outcome(it)));
        let (outcomes, ()) = tokio::try_join!(ends, self.inject(0, fault, time))?;
        self.check_rows()?;
        ensure!(
            outcomes == cases.map(|it| it.2),
            "{outcomes:?}, not {cases:?}"
        );
        Ok(())
    }

    /// Runs rounds for `HOURS`, and at least one.
    async fn random_rounds(&self) -> Result<()> {
        let hours = number("HOURS").unwrap_or(0);
        while World::now() < Duration::from_hours(hours).max(ROUND) {
            let until = World::now() + ROUND;
            let writers = SESSIONS.iter().chain(&SESSIONS);
            tokio::try_join!(
                try_join_all(writers.map(|it| self.write(it, until))),
                try_join_all([0, 1].map(|it| self.disturb_server(it, until))),
                self.change_schemas(until),
                self.crash_nodes(until)
            )?;
            self.check_rows()?;
        }
        sleep(2 * MAX_REQUEST_TIME).await;
        self.check_rows()?;
        self.world.all_statements_end(NODES[0]).await?;
        let is_free = || self.world.look(NODES[0], |it| it.locks().count() == 0);
        self.world.until("no lock is left", is_free).await?;
        let counts = self.counts.take();
        self.world
            .tell(format!("{} writes: {counts:?}", self.writes.borrow().len()));
        for outcome in [REPEATED, RECOVERED] {
            ensure!(
                counts.get(outcome).copied().unwrap_or(0) > 5 * hours,
                "too few writes have {outcome}"
            );
        }
        self.world.until_registries_equal(&NODES).await
    }

    /// Waits for a random time below `max`. Returns whether the round goes on.
    async fn pause(&self, max: Duration, until: Duration) -> bool {
        sleep(
            self.world
                .moment(max)
                .min(until.saturating_sub(World::now())),
        )
        .await;
        World::now() < until
    }

    async fn write(&self, session: &str, until: Duration) -> Result<()> {
        let world = &self.world;
        while self.pause(A_WHILE / 3, until).await {
            let format = world.one_of(&FORMATS);
            let delays =
                [2 * A_WHILE, A_WHILE / 3].map(|max| (world.one_of(&PHASES), world.moment(max)));
            let (table, delays) = (format!("{format:?}"), delays.into());
            let job = self
                .submit(
                    session,
                    &world.lake().sql_of(Write {
                        format,
                        table,
                        delays,
                    }),
                )
                .await?;
            if world.one_of(&[true, false, false, false, false]) {
                sleep(world.moment(A_WHILE)).await;
                self.call(move |service, caller| async move {
                    service.statements.cancel(&caller, job, None).await
                })
                .await?;
                self.count("cancel");
            }
            self.outcome(job).await?;
        }
        Ok(())
    }

    async fn change_schemas(&self, until: Duration) -> Result<()> {
        let world = &self.world;
        while self.pause(3 * A_WHILE, until).await {
            let job = self.submit(world.one_of(&SESSIONS), world.one_of(&["USE a", "USE b"]));
            let record = self.until_ended(job.await?).await?;
            if record.error.is_some() {
                self.lost_uses.borrow_mut().push(record);
            }
            self.count("USE");
        }
        Ok(())
    }

    async fn crash_nodes(&self, until: Duration) -> Result<()> {
        let world = &self.world;
        while self.pause(8 * A_WHILE, until).await {
            let id = world.one_of(&NODES);
            world.crash(id).await;
            sleep(world.moment(A_WHILE)).await;
            world.bounce(id).await;
            self.count("crash of a node");
        }
        Ok(())
    }

    async fn disturb_server(&self, index: usize, until: Duration) -> Result<()> {
        let world = &self.world;
        while self.pause(5 * A_WHILE, until).await {
            // Libra gives a silent server up after one or two minutes.
            let pause = (Fault::Pause, world.one_of(&[A_WHILE, 8 * A_WHILE]));
            let (fault, max) = world.one_of(&[
                (Fault::Kill, A_WHILE),
                (Fault::ClosedPort, 2 * A_WHILE),
                pause,
            ]);
            self.inject(index, fault, world.moment(max)).await?;
        }
        Ok(())
    }

    /// Disturbs the fixed server `index`, or any launched server, for this time.
    async fn inject(&self, index: usize, fault: Fault, time: Duration) -> Result<()> {
        let world = &self.world;
        let Some(stub) = world.sparks().get(index).cloned() else {
            return self.inject_into_launched(fault, time).await;
        };
        let process = stub.process().context("a stub without the lake")?;
        self.tell_fault(index, fault, time);
        let restart = |down: Duration| {
            stub.configure(|it| it.restart_ms = down.as_millis() as u64);
            stub.restart_driver();
        };
        match fault {
            Fault::Kill => {
                process.kill();
                restart(time);
                sleep(time).await;
            }
            Fault::ClosedPort => {
                restart(world.moment(time));
                sleep(time).await;
                process.kill();
            }
            Fault::Pause => {
                process.set_paused(true);
                stub.net().set_mode(Mode::BlackHole);
                sleep(time).await;
                process.set_paused(false);
                stub.net().set_mode(Mode::Open);
            }
        }
        Ok(())
    }

    async fn inject_into_launched(&self, fault: Fault, time: Duration) -> Result<()> {
        let cluster = self.world.cluster();
        let found = cluster
            .lock()
            .drivers
            .iter()
            .enumerate()
            .find_map(|(index, it)| {
                let is_free = !it.has_ended() && !it.outlives_its_end;
                Some((index, it.spark.clone().filter(|_| is_free)?))
            });
        let Some((index, (process, net))) = found else {
            return Ok(());
        };
        self.tell_fault(index, fault, time);
        cluster.lock().drivers[index].outlives_its_end = true;
        match fault {
            Fault::Kill => cluster.lock().drivers[index].kill(),
            Fault::ClosedPort => {
                cluster.lock().drivers[index].kill();
                sleep(time).await;
            }
            Fault::Pause => {
                process.set_paused(true);
                net.set_mode(Mode::BlackHole);
                sleep(time).await;
                process.set_paused(false);
                net.set_mode(Mode::Open);
                // The writes wake before the cluster manager can reach the machine.
                sleep(SECOND).await;
            }
        }
        let driver = &mut cluster.lock().drivers[index];
        driver.outlives_its_end = false;
        if driver.has_ended() {
            process.kill();
        }
        Ok(())
    }

    fn tell_fault(&self, server: usize, fault: Fault, time: Duration) {
        self.world
            .tell(format!("server {server}: {fault:?} for {time:?}"));
        self.count(&format!("{fault:?}"));
    }

    fn count(&self, what: &str) {
        *self.counts.borrow_mut().entry(what.to_owned()).or_default() += 1;
    }

    /// Compares the tables with all writes so far, because a row can arrive or vanish long after the end of its write.
    fn check_rows(&self) -> Result<()> {
        let lake = self.world.lake();
        let mut rows = lake.rows();
        for record in self.writes.borrow().iter() {
            let progress = lake.progress(&record.code).context("an unknown write")?;
            let tables = rows.remove(&record.code).unwrap_or_default();
            let (job, written) = (JobId(record.job), record.written());
            ensure!(
                tables.len() <= 1,
                "{job} has taken effect twice: {progress:?}"
            );
            let is_true = match (record.state(), written) {
                (StatementState::Succeeded | StatementState::Failed, Written::Yes) => {
                    tables.len() == 1
                }
                (StatementState::Cancelled | StatementState::Failed, Written::No) => {
                    tables.is_empty()
                }
                end => end == (StatementState::Failed, Written::Unknown),
            };
            let is_beside = |it: &Arc<StatementRecord>| {
                it.session_id == record.session_id
                    && it.submitted_at_ms <= record.completed_at_ms
                    && it.completed_at_ms >= record.submitted_at_ms
            };
            let is_meant = tables.iter().all(|it| Some(it) == progress.table.as_ref())
                || self.lost_uses.borrow().iter().any(is_beside);
            ensure!(
                is_true && is_meant,
                "{job} says {written:?}, and has rows in {tables:?}: {progress:?} {record:?}"
            );
        }
        Ok(())
    }

    /// Waits for the end of a write, and counts it.
    async fn outcome(&self, job: JobId) -> Result<String> {
        let record = self.until_ended(job).await?;
        let error = record.error.clone().unwrap_or_default();
        let outcome = match record.state() {
            StatementState::Succeeded if record.recovered => RECOVERED,
            StatementState::Succeeded if record.attempts > 1 => REPEATED,
            StatementState::Failed => &error.error_class,
            state => state.label(),
        };
        let progress = self
            .world
            .lake()
            .progress(&record.code)
            .context("an unknown write")?;
        let (format, phases) = (progress.write.format, progress.attempts);
        self.world.tell(format!(
            "{job} {format:?} {phases:?}: {outcome} {}",
            error.message
        ));
        self.count(outcome);
        self.writes.borrow_mut().push(record);
        Ok(outcome.to_owned())
    }

    async fn submit(&self, session: &str, sql: &str) -> Result<JobId> {
        // The answer of a node that crashes is lost. The key lets the next one find the statement.
        let submission = submission(session, sql, &uuid::Uuid::new_v4().to_string())?;
        let submit = self.call(|service, caller| async move {
            Box::pin(service.statements.submit(&caller, submission)).await
        });
        let job = JobId(submit.await?.statement.record.job);
        self.world.tell(format!("{job} of {session}: {sql}"));
        Ok(job)
    }

    async fn until_ended(&self, job: JobId) -> Result<Arc<StatementRecord>> {
        let deadline = Instant::now() + MAX_WAIT;
        loop {
            sleep(SECOND).await;
            // A linearizable read would cost more, and an end is final.
            let look = self.world.look(self.world.one_of(&NODES), move |it| {
                it.statement(job).cloned()
            });
            match look.await {
                Ok(Some(record)) if record.state().has_ended() => return Ok(record),
                other => ensure!(Instant::now() < deadline, "{job} does not end: {other:?}"),
            }
        }
    }

    /// Calls one node after the other until the call succeeds.
    async fn call<
        T: Send + 'static,
        F: Future<Output = Result<T, ServiceError>> + Send + 'static,
    >(
        &self,
        call: impl FnOnce(BackgroundService, Caller) -> F + Clone + Send + 'static,
    ) -> Result<T> {
        let deadline = Instant::now() + MAX_WAIT;
        loop {
            match self
                .world
                .call(self.world.one_of(&NODES), call.clone())
                .await
            {
                Ok(Ok(answer)) => return Ok(answer),
                failure if Instant::now() > deadline => return Ok(failure??),
                _ => sleep(SECOND).await,
            }
        }
    }
}
