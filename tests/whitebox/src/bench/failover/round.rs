//! One round: ends one node and measures the failover.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_proto::admin::MoveSessionRequest;
use reqwest::Method;
use tokio::task::JoinSet;

use super::{AFTER, End, LEADER, MOVED, RESULT, Role, SESSIONS, victim};
use libra_tests::harness::{
    Api, Cluster, Signal, Statement, Submit, admin_request, sleep_for, until,
};
use libra_tests::scene::{TIME_LIMIT, sql, succeeded, until_running};
use libra_tests::stub::process::StubProcess;

/// Duration of each statement, and the remaining time when its node dies.
const STATEMENT_DURATION: Duration = Duration::from_millis(1_500);
const REMAINING_AT_KILL: Duration = Duration::from_millis(150);
/// Interval of status requests to the other nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Options of a round.
pub(in crate::bench) struct Round<'a> {
    /// Prefix of the session names.
    pub(in crate::bench) name: String,
    pub(in crate::bench) role: Role,
    pub(in crate::bench) end: End,
    pub(in crate::bench) stub: &'a StubProcess,
    /// The user and the token of the cluster's clients, if it has logins.
    pub(in crate::bench) login: Option<(&'a str, &'a str)>,
}

impl Round<'_> {
    /// Returns each measured time with its name.
    pub(in crate::bench) async fn measure(
        &self,
        cluster: &mut Cluster,
    ) -> Result<Vec<(&'static str, Duration)>> {
        let victim = victim(cluster, self.role).await?;
        let survivors = cluster.others(victim);
        let apis = survivors.iter().map(|id| cluster.api(*id).cloned());
        let apis = apis.collect::<Result<Vec<_>>>()?;
        let sessions = self.open(cluster, victim).await?;
        let statements = self.submit(&apis, &sessions).await?;
        let owned = sessions.values().any(|owner| *owner == victim);

        sleep_for(STATEMENT_DURATION.saturating_sub(REMAINING_AT_KILL)).await;
        let mut polls = JoinSet::new();
        for (n, statement) in statements.iter().enumerate() {
            polls.spawn(until_ended(apis.clone(), n, statement.job_id.clone()));
        }
        let killed = Instant::now();
        match self.end {
            End::Crash => cluster.crash(victim)?,
            End::Together => cluster.kill9(victim)?,
            End::Stop => cluster.node(victim)?.signal(Signal::TERM)?,
        }
        let leader = async {
            if self.role == Role::Owner {
                return Ok(None);
            }
            until_new_leader(&apis, victim).await.map(Some)
        };
        let moved = async {
            if !owned {
                return Ok(None);
            }
            until_all_moved(&apis, victim).await.map(Some)
        };
        let results = async {
            let mut results = Vec::<Duration>::new();
            while let Some(ended) = polls.join_next().await {
                let (statement, at) = ended??;
                succeeded(&statement)?;
                results.extend(at.checked_duration_since(killed));
            }
            anyhow::Ok(results)
        };
        let (leader, moved, results) = tokio::try_join!(leader, moved, results)?;
        ensure!(!results.is_empty(), "every statement ended before the kill");
        self.close(&apis, &sessions).await?;
        match self.end {
            End::Crash => cluster.until_recovered(victim).await?,
            End::Together => cluster.restart(victim).await?,
            End::Stop => {
                cluster.terminate(victim).await?;
                cluster.restart(victim).await?;
            }
        }
        let since = |at: Instant| at.saturating_duration_since(killed);
        let mut times: Vec<_> = results.iter().map(|time| (RESULT, *time)).collect();
        times.extend(leader.map(|at| (LEADER, since(at))));
        if let (Some(moved), Some(last)) = (moved.map(since), results.iter().max()) {
            times.extend([(MOVED, moved), (AFTER, last.saturating_sub(moved))]);
        }
        Ok(times)
    }

    /// Creates the sessions for the running statements. Returns them with their owners.
    async fn open(&self, cluster: &Cluster, victim: u64) -> Result<BTreeMap<String, u64>> {
        let (mut sessions, others) = (BTreeMap::new(), cluster.others(victim));
        for n in 0..SESSIONS {
            let session = format!("{}-{n}", self.name);
            let first = Submit::sql("SELECT 1");
            succeeded(&cluster.any()?.run(&session, &first, TIME_LIMIT).await?)?;
            let owner = match self.role {
                Role::Owner | Role::Both => victim,
                Role::Leader => others[n % others.len()],
            };
            let (user, token) = self.login.unzip();
            let request = MoveSessionRequest {
                session_id: user.map_or_else(|| session.clone(), |it| format!("{session}@{it}")),
                to_node: owner,
                epoch: 0,
            };
            let mut admin = cluster.admin(owner).await?;
            admin.move_session(admin_request(request, token)?).await?;
            sessions.insert(session, owner);
        }
        Ok(sessions)
    }

    async fn submit(
        &self,
        apis: &[Api],
        sessions: &BTreeMap<String, u64>,
    ) -> Result<Vec<Statement>> {
        let submitted = sessions.keys().enumerate().map(|(n, session)| async move {
            let api = &apis[n % apis.len()];
            let directive = format!("rows=10 delay_ms={}", STATEMENT_DURATION.as_millis());
            let submitted = api.submit(session, &sql(&directive)).await?;
            until_running(self.stub, &submitted).await?;
            anyhow::Ok(submitted)
        });
        try_join_all(submitted).await
    }

    async fn close(&self, apis: &[Api], sessions: &BTreeMap<String, u64>) -> Result<()> {
        let api = apis.first().context("nobody to ask")?;
        for session in sessions.keys() {
            let path = format!("sessions/{session}");
            until("a session to be closed", TIME_LIMIT, || async {
                let reply = api.send(api.request(Method::DELETE, &path)).await?;
                Ok(reply.status.as_u16() == 204)
            })
            .await?;
        }
        Ok(())
    }
}

/// Waits for the end of a statement on the surviving nodes. Returns it with the time of the
/// response.
async fn until_ended(apis: Vec<Api>, first: usize, job: String) -> Result<(Statement, Instant)> {
    let deadline = Instant::now() + TIME_LIMIT;
    let mut turn = first;
    while Instant::now() < deadline {
        let api = &apis[turn % apis.len()];
        turn += 1;
        let reply = api.get(&format!("statements/{job}?wait=20&rows=0")).await?;
        if let Ok(seen) = reply.json::<Statement>(&[200])
            && seen.state.has_ended()
        {
            return Ok((seen, reply.at));
        }
        sleep_for(POLL_INTERVAL).await;
    }
    anyhow::bail!("{job} has not ended within {TIME_LIMIT:?}")
}

/// Time when a surviving node first reports a new leader.
async fn until_new_leader(apis: &[Api], victim: u64) -> Result<Instant> {
    let deadline = Instant::now() + TIME_LIMIT;
    while Instant::now() < deadline {
        for api in apis {
            let leader = api.cluster().await?.leader;
            if leader.is_some_and(|leader| leader != victim) {
                return Ok(Instant::now());
            }
        }
        sleep_for(POLL_INTERVAL).await;
    }
    anyhow::bail!("no new leader within {TIME_LIMIT:?}")
}

/// Time when a surviving node first shows that the dead node has no open sessions.
async fn until_all_moved(apis: &[Api], victim: u64) -> Result<Instant> {
    let deadline = Instant::now() + TIME_LIMIT;
    while Instant::now() < deadline {
        for api in apis {
            let nodes = api.cluster().await?.nodes;
            if nodes
                .iter()
                .all(|it| it.node_id != victim || it.sessions == 0)
            {
                return Ok(Instant::now());
            }
        }
        sleep_for(POLL_INTERVAL).await;
    }
    anyhow::bail!("sessions have not moved within {TIME_LIMIT:?}")
}
