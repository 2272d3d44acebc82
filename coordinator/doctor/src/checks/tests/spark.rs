//! Cases for Spark and settings.

use libra_proto::admin::{
    ComponentDiagnosis, Guarantee, GuaranteeState, KeptSlot, LockState, PluginState, Reachable,
    TableLock, TaskReaper,
};

use super::{Row, change_all, last_diagnosis, server};
use crate::checks::Check::*;
use crate::checks::Severity::{Note, Problem, Warning};

pub(super) const ROWS: &[Row] = &[
    (
        "a guarantee is off on two of three servers",
        |facts| {
            let states = [
                ("a", GuaranteeState::Off),
                ("b", GuaranteeState::Holds),
                ("c", GuaranteeState::Off),
            ];
            facts
                .guarantees
                .extend(states.map(|(server, state)| Guarantee {
                    server: server.to_owned(),
                    state: state.into(),
                    cure: "use another committer".to_owned(),
                    ..Guarantee::default()
                }));
        },
        &[(Tables, Warning, None, "does not hold on a and c")],
    ),
    (
        "a commit has left a table incomplete",
        |facts| {
            facts.locks.push(TableLock {
                name: "s3a://b/t/".to_owned(),
                owner: "a".to_owned(),
                job_id: "job-3".to_owned(),
                state: LockState::Incomplete.into(),
                incomplete_directories: vec!["s3a://b/t/p=1/".to_owned()],
                ..TableLock::default()
            });
        },
        &[(
            Tables,
            Problem,
            None,
            "s3a://b/t/ may be incomplete, so its queries fail: a commit of job-3 on a",
        )],
    ),
    (
        "one of two servers that commit is silent",
        |facts| {
            facts.locks.extend(["a", "b"].map(|owner| TableLock {
                owner: owner.to_owned(),
                owner_is_silent: owner == "b",
                state: LockState::Granted.into(),
                ..TableLock::default()
            }));
        },
        &[(
            Tables,
            Problem,
            None,
            "b has stopped answering during a commit",
        )],
    ),
    (
        "all nodes hear that the metastore of one server is down",
        |facts| {
            let details = [("a", r#""UP""#), ("b", r#""no connection""#)];
            change_all(facts, |diagnosis| {
                diagnosis.components.push(ComponentDiagnosis {
                    name: "metastore".to_owned(),
                    up: false,
                    details: details
                        .map(|(server, state)| (server.to_owned(), state.to_owned()))
                        .into(),
                });
            });
        },
        &[(
            Spark,
            Problem,
            None,
            "the metastore of b is down, so statements on its tables fail: no connection",
        )],
    ),
    (
        "one catalog of a server refuses every call",
        |facts| {
            let details = [("a/lake", r#""UP""#), ("a/pg", r#""403""#)];
            change_all(facts, |diagnosis| {
                diagnosis.components.push(ComponentDiagnosis {
                    name: "catalogs".to_owned(),
                    up: false,
                    details: details
                        .map(|(key, state)| (key.to_owned(), state.to_owned()))
                        .into(),
                });
            });
        },
        &[(Spark, Problem, None, "a cannot use the catalog pg: 403")],
    ),
    (
        "one node does not reach Spark",
        |facts| server(facts).set_reachable(Reachable::No),
        &[(
            Spark,
            Warning,
            None,
            "node 3 cannot reach sc://spark:15002, but other nodes can",
        )],
    ),
    (
        "no node reaches Spark",
        |facts| {
            change_all(facts, |diagnosis| {
                diagnosis.servers[0].set_reachable(Reachable::No)
            })
        },
        &[(Spark, Problem, None, "no node can reach sc://spark:15002")],
    ),
    (
        "nobody has tried Spark yet",
        |facts| {
            change_all(facts, |diagnosis| {
                diagnosis.servers[0].set_reachable(Reachable::Unknown)
            })
        },
        &[],
    ),
    (
        "Spark was updated",
        |facts| server(facts).spark_versions.push("4.4.0".to_owned()),
        &[(Spark, Note, None, "Spark versions: 4.3.0 and 4.4.0")],
    ),
    (
        "an engine without memory",
        |facts| server(facts).remembers_operations = Some(false),
        &[(Spark, Note, None, "at most once")],
    ),
    (
        "the files have a server that was replaced",
        |facts| {
            change_all(facts, |diagnosis| {
                diagnosis.servers_only_in_file = vec!["sc://old:1".to_owned()];
                diagnosis.servers_only_in_cluster = vec!["sc://new:1".to_owned()];
            });
        },
        &[(
            Settings,
            Note,
            None,
            "only the file has sc://old:1; only the cluster has sc://new:1",
        )],
    ),
    (
        "two servers have tables of their own",
        |facts| {
            change_all(facts, |diagnosis| {
                let mut other = diagnosis.servers[0].clone();
                other.name = "sc://other:15002".to_owned();
                other.metastore = Some("thrift://hive:9083".to_owned());
                diagnosis.servers[0].metastore = Some(String::new());
                diagnosis.servers.push(other);
            })
        },
        &[(
            Spark,
            Warning,
            None,
            "a table created on one Spark server is not visible on the others",
        )],
    ),
    (
        "a server has another catalog than the configuration",
        |facts| {
            change_all(facts, |diagnosis| {
                diagnosis.metastore = "thrift://hive:9083".to_owned();
                diagnosis.servers[0].metastore = Some(String::new());
            })
        },
        &[(
            Spark,
            Warning,
            None,
            "spark.catalog uses thrift://hive:9083",
        )],
    ),
    (
        "the plugin is missing",
        |facts| server(facts).set_pool_interceptor(PluginState::Missing),
        &[(
            Plugin,
            Note,
            None,
            "the pool plugin is not loaded in sc://spark:15002",
        )],
    ),
    (
        "a limit of bytes needs the plugin",
        |facts| {
            let pools = &mut server(facts).pools_without_read_limit;
            pools.extend(["etl".to_owned(), "reports".to_owned()]);
        },
        &[(
            Plugin,
            Warning,
            None,
            "maxReadBytes of pool etl and reports has no effect in sc://spark:15002",
        )],
    ),
    (
        "a limit on scans needs the plugin",
        |facts| server(facts).pools_without_scan_limits = vec!["etl".to_owned()],
        &[(
            Plugin,
            Warning,
            None,
            "the limit on scans of pool etl has no effect in sc://spark:15002",
        )],
    ),
    (
        "a budget needs the plugin",
        |facts| server(facts).pools_with_uncounted_budget = vec!["etl".to_owned()],
        &[(
            Plugin,
            Warning,
            None,
            "maxCoreSecondsPerDay of pool etl has no effect in sc://spark:15002",
        )],
    ),
    (
        "nobody knows of the plugin",
        |facts| {
            change_all(facts, |diagnosis| {
                diagnosis.servers[0].set_pool_interceptor(PluginState::Unknown);
            });
        },
        &[(Plugin, Note, None, "it is not known yet")],
    ),
    (
        "a node knows of the plugin, others do not",
        |facts| server(facts).set_pool_interceptor(PluginState::Unknown),
        &[],
    ),
    (
        "Spark was started without the plug-in's safeguards",
        |facts| {
            let spark = server(facts);
            (spark.reads_stale_files, spark.loses_concurrent_writes) = (true, true);
        },
        &[
            (
                Plugin,
                Warning,
                None,
                "does not see what others write to it",
            ),
            (Plugin, Warning, None, "can lose rows"),
        ],
    ),
    (
        "Spark still computes what has ended",
        |facts| facts.cluster.kept_slots = vec![kept(47, 9_000), kept(48, 2_000)],
        &[(
            Spark,
            Note,
            None,
            "have ended: job-47 and job-48. Their slots have stayed in use for up to 9 s",
        )],
    ),
    (
        "Spark does not get rid of what has ended",
        |facts| facts.cluster.kept_slots = vec![kept(47, 61_000)],
        &[(Spark, Problem, None, "statements that have ended: job-47")],
    ),
    (
        "nothing ends tasks that ignore a cancellation",
        |facts| server(facts).set_task_reaper(TaskReaper::Off),
        &[(
            Spark,
            Warning,
            None,
            "sc://spark:15002 does not end tasks that ignore a cancellation",
        )],
    ),
    (
        "Spark runs in local mode",
        |facts| server(facts).set_task_reaper(TaskReaper::Local),
        &[(
            Spark,
            Note,
            None,
            "sc://spark:15002 runs in local mode, where Spark cannot kill a task",
        )],
    ),
    (
        "a setting differs",
        |facts| {
            let setting = &mut last_diagnosis(facts).settings[0];
            (setting.configured, setting.differs) = ("ISOLATED".to_owned(), true);
        },
        &[(
            Settings,
            Note,
            None,
            "of node 3 differs from the cluster's settings, and the cluster's values take precedence: session.mode is \
             ISOLATED",
        )],
    ),
];

fn kept(job: u64, kept_ms: u64) -> KeptSlot {
    KeptSlot {
        server: "sc://spark:15002".to_owned(),
        job_id: format!("job-{job}"),
        kept_ms,
    }
}
