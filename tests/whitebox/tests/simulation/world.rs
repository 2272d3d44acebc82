//! The simulated world: three coordinators, one Spark and a script.
//!
//! **Invariant:** the script controls a node by closures that run inside that node, on its runtime
//! and in its network. Nodes share only the network.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use futures::future::BoxFuture;
use libra_proto::types::NodeId;
use libra_raft::Handle;
use libra_raft::registry::Registry;
use libra_raft::store::backend::MemoryBackend;
use libra_service::{BackgroundService, Caller};
use libra_tests::stub::engine::Execution;
use libra_tests::stub::lake::Lake;
use libra_tests::stub::server::StubSpark;
use libra_tests::stub::speakers::Turn;
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};
use turmoil::Sim;

use super::spark_cluster::{self, SparkCluster};
use super::{node, spark};

/// Ids of the coordinators.
pub(crate) const NODES: [u64; 3] = [1, 2, 3];
/// Time limit for everything that should be quick, in simulated time.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(30);
/// Time limit of a call inside a node.
const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Interval between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// What differs between the worlds of scripts.
#[derive(Clone, Copy)]
pub(crate) struct Setup {
    /// The step of simulated time. It is also the lowest latency of the network.
    pub(crate) tick: Duration,
    pub(crate) max_latency: Duration,
    /// Time limit of the script.
    pub(crate) duration: Duration,
    /// Whether the host of Spark runs a cluster manager, in the place of two fixed servers.
    pub(crate) launches_servers: bool,
    /// Whether the servers write to [`World::lake`].
    pub(crate) has_lake: bool,
    /// Further configuration of each node, as `key=value`.
    pub(crate) settings: &'static [&'static str],
}

pub(crate) const FIXED_SERVERS: Setup = Setup {
    tick: Duration::from_millis(1),
    max_latency: Duration::from_millis(4),
    duration: Duration::from_secs(180),
    launches_servers: false,
    has_lake: false,
    settings: &[],
};

/// A closure to run inside a node.
pub(crate) type Work = Box<dyn FnOnce(Inside) -> BoxFuture<'static, ()> + Send>;

/// Access to the internals of a node.
#[derive(Clone)]
pub(crate) struct Inside {
    pub(crate) raft: Handle,
    pub(crate) service: BackgroundService,
}

/// An action that must happen outside of the simulated hosts.
enum HostCommand {
    Crash(u64),
    Bounce(u64),
}

/// Shared state of script and hosts. Clones refer to the same world.
#[derive(Clone)]
pub(crate) struct World(Arc<Shared>);

struct Shared {
    seed: u64,
    rng: AtomicU64,
    dir: TempDir,
    host_commands: Mutex<Vec<HostCommand>>,
    work_channels: Mutex<BTreeMap<u64, mpsc::UnboundedSender<Work>>>,
    logs: Mutex<BTreeMap<u64, Arc<MemoryBackend>>>,
    sparks: Mutex<Vec<Arc<StubSpark>>>,
    cluster: Arc<SparkCluster>,
    lake: Lake,
    has_lake: bool,
    drawn_settings: Mutex<Vec<String>>,
    story: Mutex<Vec<String>>,
    /// Last known leader, so that the story has each change only once.
    leader: Mutex<Option<u64>>,
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Host name of a node.
pub(crate) fn host(id: u64) -> String {
    format!("node-{id}")
}

/// Runs a script in a simulation with this seed and files in `dir`. Returns the story: one line for
/// each event.
pub(crate) fn simulate<F>(
    seed: u64,
    dir: TempDir,
    setup: Setup,
    script: fn(World) -> F,
) -> Result<Vec<String>>
where
    F: Future<Output = Result<()>> + 'static,
{
    libra_proto::safety::from_environment()?;
    let world = World::new(seed, dir, setup.has_lake);
    let mut sim = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(setup.duration)
        .tick_duration(setup.tick)
        .min_message_latency(setup.tick)
        .max_message_latency(setup.max_latency)
        .tcp_capacity(1 << 16)
        .build();
    let for_spark = world.clone();
    if setup.launches_servers {
        sim.host(spark::HOST, move || spark_cluster::run(for_spark.clone()));
    } else {
        sim.host(spark::HOST, move || spark::run(for_spark.clone()));
    }
    for id in NODES {
        let for_node = world.clone();
        sim.host(host(id), move || node::run(for_node.clone(), id, setup));
    }
    let for_script = world.clone();
    sim.client("script", async move {
        let ended = script(for_script.clone()).await;
        for_script.tell("the script has ended");
        ended.map_err(|error| format!("{error:?}").into())
    });
    let ended = run(&mut sim, &world);
    let story = std::mem::take(&mut *locked(&world.0.story));
    ended.map_err(|error| anyhow!("seed {seed}: {error}\n{}", story.join("\n")))?;
    Ok(story)
}

fn run(sim: &mut Sim<'_>, world: &World) -> Result<(), Box<dyn std::error::Error>> {
    while !sim.step()? {
        let host_commands = std::mem::take(&mut *locked(&world.0.host_commands));
        for command in host_commands {
            match command {
                HostCommand::Crash(id) => {
                    sim.crash(host(id));
                    world.lose_power(id);
                }
                HostCommand::Bounce(id) => sim.bounce(host(id)),
            }
        }
    }
    Ok(())
}

impl World {
    fn new(seed: u64, dir: TempDir, has_lake: bool) -> Self {
        let log = || Arc::new(MemoryBackend::default());
        Self(Arc::new(Shared {
            seed,
            rng: AtomicU64::new(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15)),
            dir,
            host_commands: Mutex::default(),
            work_channels: Mutex::default(),
            logs: Mutex::new(NODES.into_iter().map(|id| (id, log())).collect()),
            sparks: Mutex::default(),
            cluster: Arc::default(),
            lake: Lake::default(),
            has_lake,
            drawn_settings: Mutex::default(),
            story: Mutex::default(),
            leader: Mutex::default(),
        }))
    }

    pub(crate) fn seed(&self) -> u64 {
        self.0.seed
    }

    /// Simulated time since the start. It is the same on all hosts.
    pub(crate) fn now() -> Duration {
        turmoil::sim_elapsed().unwrap_or_default()
    }

    /// Further configuration, as `key=value`, of each node that starts from now on.
    pub(crate) fn drawn_settings(&self) -> MutexGuard<'_, Vec<String>> {
        locked(&self.0.drawn_settings)
    }

    pub(crate) fn cluster(&self) -> &Arc<SparkCluster> {
        &self.0.cluster
    }

    pub(crate) fn lake(&self) -> &Lake {
        &self.0.lake
    }

    /// Gives a new stub the lake, if the script uses it.
    pub(crate) fn with_lake(&self, stub: StubSpark) -> StubSpark {
        if self.0.has_lake {
            stub.with_lake(self.lake())
        } else {
            stub
        }
    }

    /// A random time below `below`.
    pub(crate) fn moment(&self, below: Duration) -> Duration {
        let below_ms = u64::try_from(below.as_millis()).unwrap_or(u64::MAX);
        Duration::from_millis(self.below(below_ms))
    }

    /// A random element of `choices`.
    pub(crate) fn one_of<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }

    fn below(&self, end: u64) -> u64 {
        let drawn = self.0.rng.fetch_add(1, Ordering::Relaxed);
        let mixed = (drawn ^ (drawn >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % end.max(1)
    }

    pub(crate) fn data_dir(&self, id: u64) -> std::path::PathBuf {
        self.0.dir.path().join(host(id))
    }

    /// Storage of the node's log.
    pub(crate) fn log(&self, id: u64) -> Result<Arc<MemoryBackend>> {
        let logs = locked(&self.0.logs);
        logs.get(&id).cloned().context("a node without a log")
    }

    /// Simulates a power cut: drops all data that was not synced.
    fn lose_power(&self, id: u64) {
        locked(&self.0.work_channels).remove(&id);
        if let Some(log) = locked(&self.0.logs).get_mut(&id) {
            *log = Arc::new(log.after_power_cut());
        }
    }

    /// Opens the channel for closures that run inside this node.
    pub(crate) fn open_work_channel(&self, id: u64) -> mpsc::UnboundedReceiver<Work> {
        let (work_channel, work) = mpsc::unbounded_channel();
        locked(&self.0.work_channels).insert(id, work_channel);
        work
    }

    pub(crate) fn add_spark(&self, stub: Arc<StubSpark>) {
        locked(&self.0.sparks).push(stub);
    }

    /// The Spark servers.
    pub(crate) fn sparks(&self) -> Vec<Arc<StubSpark>> {
        locked(&self.0.sparks).clone()
    }

    /// Spark's executions of statements that contain `text`.
    pub(crate) fn ran(&self, text: &str) -> Vec<Execution> {
        let sparks = self.sparks();
        let all = sparks.iter().flat_map(|stub| stub.executions());
        all.filter(|run| run.code.contains(text)).collect()
    }

    /// Operations that ran more than once. Must always be empty.
    pub(crate) fn ran_twice(&self) -> Vec<String> {
        let twice = |stub: &Arc<StubSpark>| {
            stub.ledger(|ledger| {
                let twice = ledger.repeated_operations().into_iter();
                twice.map(|(id, _)| id.to_owned()).collect::<Vec<_>>()
            })
        };
        self.sparks().iter().flat_map(twice).collect()
    }

    /// The nodes that called Spark for each session, in order.
    pub(crate) fn turns(&self) -> Vec<Turn> {
        let sparks = self.sparks();
        sparks.iter().flat_map(|stub| stub.turns()).collect()
    }

    /// Adds a line to the story.
    pub(crate) fn tell(&self, line: impl AsRef<str>) {
        let at = Self::now().as_millis();
        let line = format!("{at:>6} ms  {}", line.as_ref());
        tracing::info!("{line}");
        locked(&self.0.story).push(line);
    }

    /// Ends a node like a power cut.
    pub(crate) async fn crash(&self, id: u64) {
        self.tell(format!("node {id} crashes"));
        locked(&self.0.host_commands).push(HostCommand::Crash(id));
        sleep(CHECK_INTERVAL).await;
    }

    /// Restarts a crashed node with its synced data.
    pub(crate) async fn bounce(&self, id: u64) {
        self.tell(format!("node {id} starts again"));
        locked(&self.0.host_commands).push(HostCommand::Bounce(id));
        sleep(CHECK_INTERVAL).await;
    }

    /// Runs a closure inside a node and returns its result.
    pub(crate) async fn at<T, F>(
        &self,
        id: u64,
        work: impl FnOnce(Inside) -> F + Send + 'static,
    ) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (answer, answered) = oneshot::channel();
        let work: Work = Box::new(move |inside| {
            Box::pin(async move {
                // The caller may have timed out.
                let _ = answer.send(work(inside).await);
            })
        });
        let work_channel = locked(&self.0.work_channels).get(&id).cloned();
        let work_channel = work_channel.with_context(|| format!("node {id} does not run"))?;
        work_channel
            .send(work)
            .map_err(|_| anyhow!("node {id} has stopped"))?;
        let answered = timeout(CALL_LIMIT, answered).await;
        answered
            .with_context(|| format!("node {id} does not answer"))?
            .with_context(|| format!("node {id} died over the answer"))
    }

    /// Calls the service of a node, as an anonymous client.
    pub(crate) async fn call<F>(
        &self,
        id: u64,
        call: impl FnOnce(BackgroundService, Caller) -> F + Send + 'static,
    ) -> Result<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        self.at(id, move |inside| {
            let caller = inside.service.caller(Instant::now());
            call(inside.service, caller)
        })
        .await
    }

    /// Reads a node's own copy of the registry.
    pub(crate) async fn look<T: Send + 'static>(
        &self,
        id: u64,
        look: impl FnOnce(&Registry) -> T + Send + 'static,
    ) -> Result<T> {
        self.at(id, |inside| async move { inside.raft.view(look) })
            .await
    }

    /// The leader, as this node knows it.
    pub(crate) async fn leader_for(&self, id: u64) -> Result<Option<u64>> {
        let leader = self.at(id, |inside| async move { inside.raft.leader() });
        Ok(leader.await?.map(|NodeId(leader)| leader))
    }

    /// Waits until `condition` returns true.
    pub(crate) async fn until<F: Future<Output = Result<bool>>>(
        &self,
        what: &str,
        mut condition: impl FnMut() -> F,
    ) -> Result<()> {
        let found = || {
            let found = condition();
            async { Ok(found.await?.then_some(())) }
        };
        self.until_some(what, found).await?;
        self.tell(what);
        Ok(())
    }

    /// Waits until `check` returns a value.
    pub(crate) async fn until_some<T, F: Future<Output = Result<Option<T>>>>(
        &self,
        what: &str,
        mut check: impl FnMut() -> F,
    ) -> Result<T> {
        let deadline = Instant::now() + TIME_LIMIT;
        loop {
            let found = check().await;
            if let Ok(Some(found)) = found {
                return Ok(found);
            }
            if Instant::now() >= deadline {
                let what = format!("waited in vain: {what}");
                return Err(found
                    .err()
                    .unwrap_or_else(|| anyhow!("nothing"))
                    .context(what));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Waits until these nodes agree on a leader among them.
    pub(crate) async fn leader_among(&self, ids: &[u64]) -> Result<u64> {
        let agreed = || async {
            let mut named = BTreeSet::new();
            for id in ids {
                named.insert(self.leader_for(*id).await?);
            }
            let leader = named.pop_first().flatten();
            Ok(leader.filter(|leader| named.is_empty() && ids.contains(leader)))
        };
        let leader = self
            .until_some(&format!("a leader of {ids:?}"), agreed)
            .await?;
        if locked(&self.0.leader).replace(leader) != Some(leader) {
            self.tell(format!("node {leader} leads {ids:?}"));
        }
        Ok(leader)
    }

    /// Waits until all nodes are registered in the cluster. Returns the leader.
    pub(crate) async fn ready(&self) -> Result<u64> {
        let at_work = || async {
            let mut ready = true;
            for id in NODES {
                ready &= self
                    .look(id, |registry| {
                        registry.settings().is_some() && registry.nodes().count() == NODES.len()
                    })
                    .await?;
            }
            Ok(ready)
        };
        self.until("all are registered", at_work).await?;
        self.leader_among(&NODES).await
    }

    /// Waits until these nodes respond and have the same log index, and checks that their
    /// registries are equal.
    pub(crate) async fn until_registries_equal(&self, ids: &[u64]) -> Result<()> {
        let same = || async {
            let mut states = Vec::new();
            for id in ids {
                let read = self.at(*id, |inside| async move { inside.raft.read_index().await });
                read.await??;
                let state = |registry: &Registry| {
                    let index = registry.applied_index();
                    (index, registry.state_hash())
                };
                states.push(self.look(*id, state).await?);
            }
            let (first, hash) = states[0];
            let at_first: Vec<_> = states.iter().filter(|(at, _)| *at == first).collect();
            ensure!(
                at_first.iter().all(|(_, other)| *other == hash),
                "two registries at index {first} differ: {states:?}"
            );
            Ok(at_first.len() == ids.len())
        };
        self.until(&format!("{ids:?} hold the same"), same).await
    }
}
