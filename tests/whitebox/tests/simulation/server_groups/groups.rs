//! The server groups of the scripts, and what a script has done to them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::registry::ServerGroupSettings;
use libra_service::{FieldChanges, OtherSettings};
use tokio::time::{Instant, sleep};

use crate::spark_cluster::Driver;
use crate::world::{NODES, Setup, World};

/// Each group has a pool of the same name.
pub(super) const GROUPS: [&str; 2] = ["bi", "default"];
pub(super) const SECOND: Duration = Duration::from_secs(1);
/// A Spark setting that scripts change, so that servers must be replaced.
pub(super) const VERSION_KEY: &str = "spark.test.version";

/// Long ticks and heartbeats make simulated time cheap.
pub(crate) const SETUP: Setup = Setup {
    tick: Duration::from_millis(100),
    max_latency: Duration::from_millis(100),
    duration: Duration::MAX,
    launches_servers: true,
    has_lake: false,
    settings: &[
        "libra.cluster.heartbeat-ms=500",
        "libra.cluster.election-ms=1500,3000",
        "libra.cluster.lease-ms=6000",
        "libra.session.timeout-minutes=0",
        "spark.launch.master=local[2]",
        "spark.launch.config.spark.sql.catalogImplementation=hive",
        "spark.server-groups.bi.max=2",
        "spark.server-groups.bi.slots=2",
        "spark.server-groups.bi.idle-minutes=0.25",
        "spark.server-groups.bi.max-age-hours=0.1",
        "spark.server-groups.default.sharing=per-session",
        "spark.server-groups.default.max=1",
        "spark.server-groups.default.slots=2",
        "spark.server-groups.default.idle-minutes=0.25",
    ],
};

/// The world, with a record of the script's faults and settings. Times are simulated times.
pub(super) struct Groups {
    pub(super) world: World,
    /// The servers whose drivers the script has killed.
    pub(super) killed: RefCell<Vec<String>>,
    /// The end of the last time in which a node was down. In the future while it lasts.
    pub(super) node_down_until: Cell<Option<Duration>>,
    /// The settings that each group has had since it last had no server. The last ones apply.
    pub(super) settings: RefCell<BTreeMap<&'static str, Vec<ServerGroupSettings>>>,
}

impl Groups {
    pub(super) async fn start(world: World) -> Result<Self> {
        let leader = world.ready().await?;
        let mut settings = BTreeMap::new();
        for group in GROUPS {
            let seeded = || world.look(leader, |it| it.group_settings(group).cloned());
            settings.insert(
                group,
                vec![world.until_some("the group exists", seeded).await?],
            );
        }
        let pool = world.call(leader, |service, caller| async move {
            let change = FieldChanges::default().with("serverGroup", GROUPS[0]);
            anyhow::Ok(
                service
                    .pools
                    .put_pool(&caller, &GROUPS[0].parse()?, &change)
                    .await?,
            )
        });
        pool.await??;
        world.until_registries_equal(&NODES).await?;
        Ok(Self {
            world,
            killed: RefCell::default(),
            node_down_until: Cell::default(),
            settings: settings.into(),
        })
    }

    pub(super) fn settings_of(&self, group: &str) -> ServerGroupSettings {
        self.settings.borrow()[group]
            .last()
            .cloned()
            .unwrap_or_default()
    }

    /// Changes `min`, `max`, `spare` or the Spark settings.
    pub(super) async fn configure(
        &self,
        group: &'static str,
        change: impl FnOnce(&mut ServerGroupSettings),
    ) -> Result<()> {
        let mut settings = self.settings_of(group);
        change(&mut settings);
        self.settings
            .borrow_mut()
            .entry(group)
            .or_default()
            .push(settings.clone());
        let given = FieldChanges::default()
            .with("min", settings.min)
            .with("max", settings.max)
            .with("spare", settings.spare)
            .with("config", &settings.conf);
        let put = || async {
            let (name, given) = (group.parse()?, given.clone());
            let put = self
                .world
                .call(self.world.one_of(&NODES), |service, caller| async move {
                    service
                        .servers
                        .put_server_group(&caller, &name, &given, OtherSettings::KeepExcept(&[]))
                        .await
                });
            put.await??;
            Ok(true)
        };
        self.world
            .until(&format!("{group} has {settings:?}"), put)
            .await
    }

    /// Waits until neither the cluster nor the registry has a server, and all sessions are suspended.
    pub(super) async fn until_no_server(&self) -> Result<()> {
        let deadline = Instant::now() + 180 * SECOND;
        loop {
            let recorded = self.world.look(NODES[0], |registry| {
                let servers = registry.launched_servers().map(|it| format!("{it:?}"));
                let open = registry.live_sessions().filter(|it| !it.is_suspended());
                servers
                    .chain(open.map(|it| format!("{} on {}", it.session_id, it.server)))
                    .collect::<Vec<_>>()
            });
            let recorded = recorded.await?;
            if recorded.is_empty()
                && self
                    .world
                    .cluster()
                    .lock()
                    .drivers
                    .iter()
                    .all(Driver::has_ended)
            {
                break;
            }
            ensure!(
                Instant::now() < deadline,
                "a server is left behind. The registry has {recorded:#?}"
            );
            sleep(SECOND).await;
        }
        for settings in self.settings.borrow_mut().values_mut() {
            settings.drain(..settings.len() - 1);
        }
        self.world.tell("no server runs");
        Ok(())
    }
}
