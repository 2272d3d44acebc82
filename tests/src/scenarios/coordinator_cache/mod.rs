//! Queries on all ports run beside writers of all kinds. This file starts the processes, and `main.py` draws the attacks.
//!
//! **Invariant (I19):** no exact hit is older than an acknowledged write or an earlier answer. No hit is older than its pool
//! allows, or reaches a user who may not read it.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::compare::{Edit, Outcome, build_with_edits};
use super::{Options, Scenario};
use crate::harness::{
    ADMIN_TOKEN, Catalog, Cluster, GroupProcess, ProcessOptions, SparkServer, libra_binary,
    pyspark, tokens_of_users,
};
use crate::report::Report;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/scenarios/coordinator_cache/main.py"
);
const TIME_LIMIT: Duration = Duration::from_hours(2);

/// The rules of the coordinators, each with the number of the attack that finds its absence.
const SAFETIES: [(&str, u32); 5] = [
    ("revision-at-end", 1),
    ("batch-is-writer", 4),
    ("reassign-owned-is-writer", 11),
    ("session-report", 19),
    ("replicated-revision", 25),
];
/// The same for the plug-in.
const EDITS: [(Edit, u32); 4] = [
    (
        [
            "write/WriteScope.java",
            "directoryOf(relation);",
            "command.nodeName().matches(\"AppendData|.*Overwrite.*\") ? new Path(\"file:/unread\") : directoryOf(relation);",
        ],
        2,
    ),
    (
        [
            "resultcache/CoordinatorCacheCheck.java",
            "\"a partition lies outside of its table's directory\"",
            "\"\"",
        ],
        3,
    ),
    (
        [
            "resultcache/CoordinatorCacheCheck.java",
            "\"it may read a clock\"",
            "\"\"",
        ],
        14,
    ),
    (
        [
            "resultcache/CoordinatorCacheCheck.java",
            "\"it may use AS OF or IDENTIFIER\"",
            "\"\"",
        ],
        15,
    ),
];

/// Hits without Spark, beside writers and faults: 20,000 queries (short: 300, and only the quick attacks).
#[derive(Debug, clap::Args)]
pub(super) struct CoordinatorCache {
    /// Runs only the attacks whose names match this regular expression, each once.
    #[arg(long)]
    only: Option<String>,
    /// Keeps the tables on s3a, and has Delta and Iceberg too. Needs what `tests/lake.sh` installs.
    #[arg(long)]
    lake: bool,
    /// Switches rules off: those of the coordinators, or with --lake those of the plug-in. The run passes if each is missed.
    #[arg(long, conflicts_with = "only")]
    without_rules: bool,
}

impl Scenario for CoordinatorCache {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        if self.without_rules {
            return self.miss_each_rule(options.seed, report).await;
        }
        let count = if self.only.is_some() {
            0
        } else {
            options.count(300, 20_000)
        };
        let site = Site::start(self.lake, None, "").await?;
        let order = json!({"seed": options.seed, "count": count, "only": self.only, "short": options.short});
        let outcome = site.attack(order).await?;
        outcome
            .counts
            .into_iter()
            .for_each(|(name, count)| report.add(name, count));
        for difference in outcome.differences {
            report.add_note(difference.clone());
            report.broken(difference);
        }
        report.require("attacks", 1);
        report.require("queries", count);
        if self.only.is_none() {
            report.require("small queries", 1);
            report.require(
                "coordinator cache hits",
                report.count("queries").div_ceil(3),
            );
        }
        Ok(())
    }
}

impl CoordinatorCache {
    async fn miss_each_rule(&self, seed: u64, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let (site, attacks) = if self.lake {
            let jar = directory.path().join("libra-spark.jar");
            build_with_edits(directory.path(), &jar, &EDITS.map(|it| it.0))?;
            (
                Site::start(true, Some(&jar), "").await?,
                EDITS.map(|it| it.1).to_vec(),
            )
        } else {
            (
                Site::start(false, None, &SAFETIES.map(|it| it.0).join(",")).await?,
                SAFETIES.map(|it| it.1).to_vec(),
            )
        };
        let names: Vec<_> = attacks.iter().map(|it| format!("attack_{it}_")).collect();
        let outcome = site
            .attack(json!({"seed": seed, "count": 0, "only": names.join("|"), "short": false}))
            .await?;
        for name in names {
            let mut found = outcome.differences.iter();
            match found.find(|it| it.starts_with(&name) && it.contains("Violation")) {
                Some(found) => report.add_note(format!("found by {found}")),
                None => report.broken(format!(
                    "{name} has found nothing: {:?}",
                    outcome.differences
                )),
            }
        }
        Ok(())
    }
}

/// Three coordinators with authorization on, and a fixed Spark server. The group `elastic` launches a second one on demand.
pub struct Site {
    // Dropped first: coordinators must end before Spark.
    pub cluster: Cluster,
    /// See [`tokens_of_users`].
    pub tokens: Value,
    spark: SparkServer,
    catalog: Catalog,
}

impl Site {
    /// `jar` replaces the plug-in of the source tree. The coordinators get `safety_off` as `SAFETY_OFF`.
    ///
    /// # Errors
    /// If a process does not start.
    pub async fn start(on_lake: bool, jar: Option<&Path>, safety_off: &str) -> Result<Self> {
        let catalog = Catalog::start(on_lake).await?;
        let mut launch = BTreeMap::from([(
            "spark.driver.extraJavaOptions".to_owned(),
            "-XX:TieredStopAtLevel=1".to_owned(),
        )]);
        if let Catalog::Lake(lake) = &catalog {
            launch.extend(lake.spark_settings());
            launch.insert("spark.driver.extraClassPath".to_owned(), lake.jars.clone());
        }
        let mut spark = catalog.spark();
        if let Some(jar) = jar {
            spark = spark.with_plugin_jar(jar);
        }
        let spark = spark.conf("spark.driver.memory", "3g").start().await?;
        let parent = std::process::id().to_string();
        let env = [
            ("SPARK_LOCAL_IP", "127.0.0.1"),
            ("SPARK_LIBRA_PARENT", &parent),
            ("SAFETY_OFF", safety_off),
        ];
        let env = env
            .into_iter()
            .filter(|it| !it.1.is_empty())
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let options = ProcessOptions {
            env: env.collect(),
            quiet: true,
            ..ProcessOptions::default()
        };
        let cluster = (1..=3).fold(Cluster::on(&spark.address()), |it, id| {
            it.process_options(id, options.clone())
        });
        let mut cluster = catalog
            .metastore()
            .configure_exclusive_servers(cluster)
            .set("spark.launch.config", json!(launch))
            .set("spark.server-groups.default.sharing", "per-user")
            .set("spark.server-groups.elastic.min", 0)
            .set("spark.server-groups.elastic.max", 1)
            .set("spark.server-groups.elastic.spare", 0)
            .set("spark.server-groups.elastic.idle-minutes", 0.25)
            .set("libra.tables.writers", "cluster")
            .set("libra.authorization", "on")
            .with_logins();
        if let Some(jar) = jar {
            cluster = cluster.set("spark.launch.jar", jar.display());
        }
        let cluster = cluster.start().await?;
        let tokens = tokens_of_users(cluster.node(1)?, ADMIN_TOKEN)
            .await?
            .parse()?;
        Ok(Self {
            cluster,
            tokens,
            spark,
            catalog,
        })
    }

    async fn attack(&self, mut order: Value) -> Result<Outcome> {
        let directory = tempfile::tempdir()?;
        let nodes = self.cluster.ids().into_iter().map(|id| {
            let node = self.cluster.node(id)?;
            Ok(json!({
                "rest": node.api.base(), "grpc": node.grpc(), "connect": node.connect(), "flight": node.flight(),
                "thrift": node.thrift(), "livy": node.livy(), "watchdog": node.pid(), "data": node.data_dir(),
            }))
        });
        order["nodes"] = nodes.collect::<Result<_>>()?;
        order["tokens"] = self.tokens.clone();
        order["libra"] = json!(libra_binary()?);
        order["sparkPid"] = json!(self.spark.pid());
        order["isLake"] = json!(matches!(self.catalog, Catalog::Lake(_)));
        order["directory"] = json!(directory.path());
        let mut command = pyspark()?;
        command.arg(SCRIPT).arg(order.to_string());
        let mut script = GroupProcess::start(
            "coordinator-cache",
            command,
            &directory.path().join("coordinator-cache.log"),
        )?;
        ensure!(
            script.ended(TIME_LIMIT).await?.success(),
            "{}",
            script.tail(60)
        );
        let printed = script.printed()?;
        let outcome = printed.lines().rfind(|line| line.starts_with('{'));
        Ok(serde_json::from_str(outcome.context("no outcome")?)?)
    }
}
