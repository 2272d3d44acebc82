//! A Hadoop with Kerberos: a KDC, HDFS, a metastore with SASL, and a cluster manager.
//!
//! Alice and Bob are in the group `staff`, and Libra may act for them only. The web servers believe the parameter
//! `user.name`, so that a test can act as the superuser `hdfs`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use libra_dev::programs::Conf;
use serde_json::{Value, json};

use super::api::http_client_builder;
use super::kdc::Kdc;
use super::libra::ProcessOptions;
use super::metastore::Metastore;
use super::spark::{SparkBuilder, SparkServer, built_plugin};
use super::standalone::Standalone;
use super::variables::required;
use super::yarn::Yarn;

/// Hadoop's settings with the principal of a server, with its keytab, and the short name of that principal.
const LOGINS: [(&str, &str, &str); 5] = [
    (
        "dfs.namenode.kerberos.principal",
        "dfs.namenode.keytab.file",
        "hdfs",
    ),
    (
        "dfs.datanode.kerberos.principal",
        "dfs.datanode.keytab.file",
        "hdfs",
    ),
    (
        "dfs.web.authentication.kerberos.principal",
        "dfs.web.authentication.kerberos.keytab",
        "HTTP",
    ),
    (
        "yarn.resourcemanager.principal",
        "yarn.resourcemanager.keytab",
        "yarn",
    ),
    (
        "yarn.nodemanager.principal",
        "yarn.nodemanager.keytab",
        "yarn",
    ),
];
/// The other settings, one in each line.
const SETTINGS: &str = "fs.defaultFS {hdfs}
hadoop.security.authentication kerberos
hadoop.user.group.static.mapping.overrides hdfs=supergroup;hive=supergroup;yarn=yarn;libra=libra;alice=staff;bob=staff;mallory=staff
hadoop.proxyuser.hive.hosts *
hadoop.proxyuser.hive.users *
hadoop.proxyuser.libra.hosts 127.0.0.1
hadoop.proxyuser.libra.users alice,bob
dfs.block.access.token.enable true
dfs.data.transfer.protection authentication
ignore.secure.ports.for.testing true
dfs.namenode.acls.enabled true
dfs.namenode.safemode.extension 0
dfs.blocksize 1048576
yarn.acl.enable true
yarn.admin.acl yarn,dr.who
yarn.scheduler.capacity.root.acl_administer_queue yarn
yarn.scheduler.capacity.maximum-am-resource-percent 1
yarn.nodemanager.resource.memory-mb 16384
yarn.nodemanager.delete.debug-delay-sec 3600
ipc.client.connection.maxidletime 1000";
const YARN_COMMAND: &str = "org.apache.hadoop.yarn.client.cli.ApplicationCLI";

/// Where servers and batches run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Drivers {
    /// In YARN; the drivers of batches on the coordinator's machine.
    Yarn,
    /// In a Standalone cluster.
    Standalone,
    /// On the coordinator's machine, in local mode.
    Local,
}

/// The processes of a Hadoop with Kerberos.
#[derive(Debug)]
pub struct SecureHadoop {
    standalone: Option<Standalone>,
    /// Its warehouse is the directory `/warehouse` of HDFS.
    pub metastore: Metastore,
    /// HDFS, and YARN if drivers run there.
    pub hadoop: Yarn,
    /// The realm of all principals.
    pub kdc: Kdc,
    drivers: Drivers,
    /// Of `libra/localhost`.
    keytab: PathBuf,
}

impl SecureHadoop {
    /// Starts all servers. Each delegation token expires after `token_life`, and cannot be renewed.
    ///
    /// # Errors
    /// If something that `tests/run` installs is missing, or a server is not ready in time.
    pub async fn start(drivers: Drivers, token_life: Duration) -> Result<Self> {
        let kdc = Kdc::start().await?;
        let life = token_life.as_millis().to_string();
        let lines = SETTINGS.lines().filter_map(|it| it.split_once(' '));
        let mut settings: Vec<_> = lines.map(|(key, value)| (key, value.to_owned())).collect();
        for (principal_key, keytab_key, name) in LOGINS {
            let keytab = kdc.keytab(&[&format!("{name}/localhost")])?;
            settings.push((principal_key, principal(name)));
            settings.push((keytab_key, keytab.display().to_string()));
        }
        settings.extend(
            [
                // Hadoop compares a token that nobody has renewed only with the renew interval.
                "dfs.namenode.delegation.token.renew-interval",
                "dfs.namenode.delegation.token.max-lifetime",
                "yarn.resourcemanager.delegation.token.renew-interval",
                "yarn.resourcemanager.delegation.token.max-lifetime",
            ]
            .map(|key| (key, life.clone())),
        );
        let options = vec![java_option(&kdc)];
        let hadoop = Yarn::start_servers(drivers == Drivers::Yarn, settings, options).await?;
        let [hdfs, web] = hadoop.hdfs_urls();
        for (path, owner, mode) in [
            ("warehouse", "hive", 1777),
            ("tmp/hive", "hive", 1777),
            ("user", "hdfs", 755),
            ("user/alice", "alice", 700),
            ("user/bob", "bob", 700),
        ] {
            for operation in [
                format!("MKDIRS&permission={mode}"),
                format!("SETOWNER&owner={owner}&group=staff"),
            ] {
                let url = format!("{web}/webhdfs/v1/{path}?user.name=hdfs&op={operation}");
                let response = http_client_builder().build()?.put(url).send().await?;
                response.error_for_status()?;
            }
        }
        let keytab = kdc.keytab(&["hive/localhost"])?.display().to_string();
        let settings = [
            (
                "java.security.krb5.conf",
                kdc.config().display().to_string(),
            ),
            ("hive.metastore.sasl.enabled", "true".to_owned()),
            ("hive.metastore.kerberos.principal", principal("hive")),
            ("hive.metastore.kerberos.keytab.file", keytab),
            ("hive.cluster.delegation.token.renew-interval", life.clone()),
            ("hive.cluster.delegation.token.max-lifetime", life),
        ];
        let settings = settings.map(|(key, value)| (key.to_owned(), value)).into();
        let conf = hadoop.settings_directory().display().to_string();
        let metastore = Metastore::start_on(&format!("{hdfs}/warehouse"), &conf, settings).await?;
        let standalone = match drivers {
            Drivers::Standalone => Some(Standalone::start(12, 12).await?),
            Drivers::Yarn | Drivers::Local => None,
        };
        Ok(Self {
            standalone,
            metastore,
            hadoop,
            keytab: kdc.keytab(&["libra/localhost"])?,
            kdc,
            drivers,
        })
    }

    /// The settings with which any Spark finds this Hadoop. They contain no login.
    #[must_use]
    pub fn spark_conf(&self) -> Value {
        let mut conf = match (&self.standalone, self.drivers) {
            (Some(standalone), _) => standalone.spark_conf(),
            (None, Drivers::Yarn) => self.hadoop.spark_conf(),
            (None, _) => json!({}),
        };
        // An empty value removes a setting. YARN then uses the user's home directory.
        conf["spark.yarn.stagingDir"] = "".into();
        conf["spark.executor.instances"] = "1".into();
        conf["spark.executor.cores"] = "2".into();
        conf["spark.driver.memory"] = "1g".into();
        conf["spark.sql.shuffle.partitions"] = "2".into();
        conf["spark.hadoop.hive.metastore.sasl.enabled"] = "true".into();
        conf["spark.hadoop.hive.metastore.kerberos.principal"] = principal("hive").into();
        // An open connection would hide an expired token. So would one to HDFS, which closes after a second.
        conf["spark.hadoop.hive.metastore.client.socket.lifetime"] = "20s".into();
        for process in ["driver", "executor", "yarn.am"] {
            conf[format!("spark.{process}.extraJavaOptions")] = java_option(&self.kdc).into();
        }
        for process in ["driver", "executor"]
            .iter()
            .filter(|_| self.standalone.is_some())
        {
            conf[format!("spark.{process}.extraClassPath")] =
                json!(self.hadoop.settings_directory());
        }
        conf
    }

    /// A Spark server without the plug-in, which logs in with the keytab of `user`.
    ///
    /// # Errors
    /// If `kadmin` fails.
    pub fn plain_spark(&self, user: &str) -> Result<SparkBuilder> {
        let mut conf = self.spark_conf();
        conf["spark.kerberos.principal"] = format!("{user}@{}", Kdc::REALM).into();
        conf["spark.kerberos.keytab"] = json!(self.kdc.keytab(&[user])?);
        let conf: Conf = serde_json::from_value(conf)?;
        let spark = self
            .metastore
            .spark(SparkServer::builder())
            .without_plugin();
        let spark = spark.class_path(&self.hadoop.settings_directory());
        Ok((conf.iter()).fold(spark, |spark, (key, value)| spark.conf(key, value)))
    }

    /// The settings of a coordinator with `run-as: user`. It also needs logins, and [`Self::process_options`].
    ///
    /// # Errors
    /// If `SPARK_HOME` is not set.
    pub fn settings(&self) -> Result<Vec<(&'static str, String)>> {
        let master = match (&self.standalone, self.drivers) {
            (Some(standalone), _) => standalone.master(),
            (None, Drivers::Yarn) => "yarn".to_owned(),
            (None, _) => "local[4,2]".to_owned(),
        };
        let mut settings = vec![
            ("spark.catalog.metastore", self.metastore.uri()),
            ("spark.catalog.warehouse", self.metastore.warehouse()),
            ("spark.launch.master", master),
            ("spark.launch.spark-home", required("SPARK_HOME")?),
            ("spark.launch.config", self.spark_conf().to_string()),
            // Servers outlive a killed coordinator, but must not outlive the test for long.
            ("spark.launch.orphan-timeout-minutes", "0.5".to_owned()),
            ("spark.launch.hadoop.run-as", "user".to_owned()),
            ("spark.launch.hadoop.principal", principal("libra")),
            (
                "spark.launch.hadoop.keytab",
                self.keytab.display().to_string(),
            ),
        ];
        settings.extend(built_plugin().map(|jar| ("spark.launch.jar", jar)));
        Ok(settings)
    }

    /// The environment of a coordinator. It has a ticket of Libra, which no driver may get, and the command `yarn`.
    ///
    /// # Errors
    /// If the KDC is down.
    pub fn process_options(&self) -> Result<ProcessOptions> {
        let (directory, option) = (self.hadoop.directory(), java_option(&self.kdc));
        let jars = required("LIBRA_TEST_HADOOP")?;
        let script = format!(
            "#!/bin/sh\nexec java {option} -cp \"$HADOOP_CONF_DIR:{jars}\" {YARN_COMMAND} \"$@\"\n"
        );
        fs::write(directory.join("yarn"), script)?;
        fs::set_permissions(directory.join("yarn"), fs::Permissions::from_mode(0o755))?;
        let ticket = self.kdc.ticket("libra/localhost")?;
        let mut env = self.hadoop.environment();
        env.extend(
            [
                (
                    "PATH",
                    format!("{}:{}", required("PATH")?, directory.display()),
                ),
                ("SPARK_SUBMIT_OPTS", option),
                ("KRB5CCNAME", format!("FILE:{}", ticket.display())),
            ]
            .map(|(name, value)| (name.to_owned(), value)),
        );
        Ok(ProcessOptions {
            env,
            ..ProcessOptions::default()
        })
    }
}

fn principal(name: &str) -> String {
    format!("{name}/localhost@{}", Kdc::REALM)
}

fn java_option(kdc: &Kdc) -> String {
    format!("-Djava.security.krb5.conf={}", kdc.config().display())
}
