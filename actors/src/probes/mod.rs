//! Probes the statements that find no slot, so that small ones pass the queue (I35). The node that would send a statement
//! to Spark probes it: the owner of its session, or the node of its Spark Connect client.
//!
//! **Invariant:** a probe has no operation id and changes nothing in Spark. So it may be dropped or repeated at any time,
//! and needs neither a lease nor a clean-up.

mod turns;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::parameters::with_parameters;
use libra_proto::registry::{NoteProbe, StatementAccess, StatementRecord, command};
use libra_proto::sql::classify;
use libra_proto::types::{JobId, UserName};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::failpoint;
use crate::ports::{ProbeNeed, Proposed, RegistryPort};
use crate::spark::{ProbedPlan, Sender, SparkSession, TicketScope, Verdict};

use turns::Turns;

/// The pauses between the tries of a probe that ends without a verdict.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];
/// The first and the longest pause between two polls during [`ProbeNeed::Later`]. Polling is needed because that state
/// can end while the statement is unchanged, for example when its pool is resumed.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The name of a server, and a user.
type TurnKey = (String, String);

/// Sends probes, and commits their verdicts. A handle, cheap to clone.
#[derive(Clone)]
pub struct Prober {
    registry: Arc<dyn RegistryPort>,
    turns: Arc<Mutex<BTreeMap<TurnKey, Turns<oneshot::Sender<Turn>>>>>,
}

/// The right to send one probe. Dropping it gives the next probe its turn.
struct Turn(Option<(Prober, TurnKey)>);

impl Drop for Turn {
    fn drop(&mut self) {
        let Some((prober, key)) = self.0.take() else {
            return;
        };
        while let Some(next) = prober.end_turn(&key) {
            match next.send(Turn(Some((prober.clone(), key.clone())))) {
                Ok(()) => return,
                // The receiver no longer waits. This loop ends its turn, because a recursive drop could be very deep.
                Err(mut unused) => unused.0 = None,
            }
        }
    }
}

/// Whether an SQL text can be a query or a metadata statement. The plug-in decides whether it is one.
pub fn may_be_small(sql: &str) -> bool {
    !classify(sql).can_write()
}

impl Prober {
    pub fn new(registry: Arc<dyn RegistryPort>) -> Self {
        Self {
            registry,
            turns: Arc::default(),
        }
    }

    /// Like [`Prober::probe`], for a statement that a session actor runs.
    pub(crate) async fn probe_sql(&self, spark: &SparkSession, statement: &StatementRecord) {
        if !may_be_small(&statement.code) {
            return;
        }
        let access = statement.access.as_deref().cloned().unwrap_or_default();
        let plan = || {
            let parameters = serde_json::from_str(&statement.parameters).unwrap_or_default();
            let sql = with_parameters(statement.code.clone(), &parameters).ok()?;
            Some(ProbedPlan::of_sql(sql))
        };
        let is_anonymous = statement.user == UserName::anonymous().as_str();
        let user = if is_anonymous { "" } else { &statement.user };
        self.probe(spark, statement, (user, &access), plan).await;
    }

    /// Probes a queued statement as soon as that can help it, and commits the verdict. Returns early if the statement no
    /// longer waits in this Spark session, or if `plan` returns `None`.
    ///
    /// # Cancel safety
    /// May be dropped at any point.
    pub async fn probe(
        &self,
        spark: &SparkSession,
        statement: &StatementRecord,
        (user, access): (&str, &StatementAccess),
        plan: impl Fn() -> Option<ProbedPlan>,
    ) {
        let (job, spark_session_id) = (JobId(statement.job), spark.session_id());
        let sender = Sender {
            user,
            access,
            scope: TicketScope::Operation(&statement.operation_id),
        };
        let key = (
            spark.client().address().name().to_owned(),
            statement.user.clone(),
        );
        let mut pauses = RETRY_PAUSES.into_iter();
        let is_small = loop {
            let Some(turn) = self.turn_when_needed(job, &spark_session_id, &key).await else {
                return;
            };
            let Some(plan) = plan() else { return };
            let cache = self.registry.cache_request(statement);
            let verdict = Box::pin(spark.probe(sender, &statement.pool, &plan, cache)).await;
            drop(turn);
            match verdict {
                Ok(Verdict::Small) => break true,
                Ok(Verdict::NotSmall) => break false,
                Ok(Verdict::Unknown) => {}
                Err(error) => tracing::debug!(job_id = %job, %error, "a probe has failed"),
            }
            match pauses.next() {
                Some(pause) => sleep(pause).await,
                None => break false,
            }
        };
        failpoint::hit("probed-not-committed");
        self.commit(job, &spark_session_id, is_small).await;
    }

    /// Waits until a probe can help the statement and may be sent. `None` if the statement no longer needs a probe.
    async fn turn_when_needed(
        &self,
        job: JobId,
        spark_session_id: &str,
        key: &TurnKey,
    ) -> Option<Turn> {
        let need = || self.registry.probe_need(job, spark_session_id);
        let mut pause = FIRST_PAUSE;
        loop {
            match need() {
                ProbeNeed::Never => return None,
                ProbeNeed::Later => {
                    sleep(pause).await;
                    pause = LONGEST_PAUSE.min(2 * pause);
                }
                ProbeNeed::Now => {
                    let turn = self.turn(key).await?;
                    if need() == ProbeNeed::Now {
                        return Some(turn);
                    }
                }
            }
        }
    }

    async fn turn(&self, key: &TurnKey) -> Option<Turn> {
        let (give, given) = oneshot::channel();
        let starts = self.turns.lock().entry(key.clone()).or_default().add(give);
        match starts {
            Some(_) => Some(Turn(Some((self.clone(), key.clone())))),
            None => given.await.ok(),
        }
    }

    fn end_turn(&self, key: &TurnKey) -> Option<oneshot::Sender<Turn>> {
        let mut all = self.turns.lock();
        let turns = all.get_mut(key)?;
        let next = turns.end();
        if turns.is_idle() {
            all.remove(key);
        }
        next
    }

    async fn commit(&self, job: JobId, spark_session_id: &str, is_small: bool) {
        while self.registry.probe_need(job, spark_session_id) != ProbeNeed::Never {
            let proposal = command::Kind::NoteProbe(NoteProbe {
                job: job.0,
                is_small,
                spark_session_id: spark_session_id.to_owned(),
            });
            match self.registry.propose(proposal).await {
                Proposed::Unknown(_) => sleep(LONGEST_PAUSE).await,
                Proposed::Applied(_) | Proposed::Rejected(_) => return,
            }
        }
    }
}
