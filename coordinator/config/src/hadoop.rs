//! `spark.launch.hadoop`: as whom servers and batches reach a Hadoop with Kerberos.

use std::path::PathBuf;
use std::time::Duration;

use libra_config_derive::Section;

use super::parse::{Allowed, minutes, path, some, text, word};

/// The keys of Spark's own Kerberos login. With `run-as: user`, that login would replace the user's identity.
pub(super) const SPARK_LOGIN_KEYS: [&str; 4] = [
    "spark.kerberos.principal",
    "spark.kerberos.keytab",
    "spark.yarn.principal",
    "spark.yarn.keytab",
];

/// Settings of `spark.launch.hadoop`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "spark.launch.hadoop")]
pub struct Hadoop {
    /// Identity in Hadoop: one `service` account, or the `user` of each server and batch (impersonation).
    #[key(default = "service", one = |v| word(v, &RUN_AS))]
    pub run_as: RunAs,
    /// Kerberos principal that obtains delegation tokens for users, such as libra/_HOST@EXAMPLE.COM.
    #[key(one = some(text))]
    pub principal: Option<String>,
    /// Keytab of `principal`.
    #[key(one = some(path))]
    pub keytab: Option<PathBuf>,
    /// File systems that need delegation tokens in addition to the default one, such as [hdfs://archive].
    #[key(default = "[]", list = file_systems)]
    pub file_systems: Vec<String>,
    /// Interval at which a driver gets new delegation tokens, at most a third of their maximum lifetime.
    #[key(name = "renew-minutes", default = "60", one = |v| minutes(v, 1, 1_440))]
    pub renew: Duration,
}

/// The identity with which Spark reaches HDFS, the metastore and YARN.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RunAs {
    /// Whatever Spark's own settings say.
    #[default]
    Service,
    /// The user of the server or batch, with delegation tokens from a coordinator.
    User,
}

const RUN_AS: [(&str, RunAs); 2] = [("service", RunAs::Service), ("user", RunAs::User)];

impl Hadoop {
    /// Whether each server and batch reaches Hadoop as its own user.
    pub fn runs_as_user(&self) -> bool {
        self.run_as == RunAs::User
    }
}

fn file_systems(items: &[String]) -> Result<Vec<String>, Allowed> {
    let is_url = |it: &String| it.contains("://") && !it.contains(char::is_whitespace);
    let urls = items.iter().all(is_url).then(|| items.to_vec());
    urls.ok_or_else(|| "a list of URLs, such as [hdfs://archive]".to_owned())
}
