//! `yarn`: Hadoop's cluster manager. Servers need `spark-submit`, because it uploads Spark and gets Hadoop's tokens. The
//! drivers of batches run on the coordinator's machine.

use crate::spark_submit::Dialect;

pub(crate) const DIALECT: Dialect = Dialect {
    conf: &[
        ("spark.yarn.submit.waitAppCompletion", "true"),
        // YARN must not restart a lost server, because Libra itself launches a new one and repairs the sessions.
        ("spark.yarn.maxAppAttempts", "1"),
    ],
    variables: Some("spark.yarn.appMasterEnv."),
    id_mark: "Submitted application ",
    state_mark: "(state: ",
    waiting: ("ACCEPTED", "YARN to start the driver"),
    death_mark: None,
    kill: r#"yarn application -kill "$1""#,
    gone_mark: None,
};
