//! Where companies keep their tables: an object store, with Delta Lake and Iceberg.
//!
//! `tests/lake.sh` installs the parts, and prints the variables that name them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tempfile::TempDir;

use super::emulator::{Cloud, Emulator};
use super::metastore::Metastore;
use super::ports::free_port;
use super::process::GroupProcess;
use super::spark::{SparkBuilder, SparkServer};
use super::store_proxy::StoreProxy;
use super::variables::required;
use super::wait::until;

const READY_WITHIN: Duration = Duration::from_secs(120);

/// The settings of Spark for both table formats. Iceberg's tables are in the catalog `ice`.
const FORMAT_SETTINGS: &str = "
    spark.sql.extensions=io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions
    spark.sql.catalog.spark_catalog=org.apache.spark.sql.delta.catalog.DeltaCatalog
    spark.sql.catalog.ice=org.apache.iceberg.spark.SparkCatalog
    spark.sql.catalog.ice.type=rest
    spark.sql.catalog.ice.io-impl=org.apache.iceberg.hadoop.HadoopFileIO
    spark.hadoop.fs.s3.impl=org.apache.hadoop.fs.s3a.S3AFileSystem
    spark.databricks.delta.snapshotPartitions=1
    spark.sql.codegen.cache.maxEntries=2000
    spark.sql.shuffle.partitions=2";

/// `MinIO` with the empty buckets `lake` and `team`, and `SeaweedFS` with a REST catalog for Iceberg and its bucket.
///
/// `SeaweedFS` alone does not do: it still lists deleted directories, and then plain Spark's commits fail.
#[derive(Debug)]
pub struct ObjectStore {
    /// Clients reach the store through this proxy.
    pub proxy: StoreProxy,
    _processes: [GroupProcess; 2],
    dir: TempDir,
}

impl ObjectStore {
    pub const ACCESS_KEY: &str = "libra";
    pub const SECRET_KEY: &str = "a-secret-of-the-tests";

    /// Starts it and waits until it answers.
    ///
    /// # Errors
    /// If a variable of `tests/lake.sh` is not set, or the store does not answer within two minutes.
    pub async fn start() -> Result<Self> {
        let (weed, dir) = (required("LIBRA_TEST_WEED")?, tempfile::tempdir()?);
        let users = json!({"identities": [{
            "name": "admin",
            "credentials": [{"accessKey": Self::ACCESS_KEY, "secretKey": Self::SECRET_KEY}],
            "actions": ["Admin", "Read", "Write", "List", "Tagging"],
        }]});
        std::fs::write(dir.path().join("users.json"), users.to_string())?;
        let options = "server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config=users.json -master.telemetry=false \
            -master.electionTimeout=1s -master.volumeSizeLimitMB=256 -volume.max=100 -volume.minFreeSpace=100MiB \
            -filer.localSocket=filer.sock -s3.localSocket=s3.sock";
        let mut command = Command::new(&weed);
        command.current_dir(&dir).args(options.split(' '));
        let mut port = |option: &str| -> Result<u16> {
            let port = free_port()?;
            command.arg(format!("-{option}={port}"));
            Ok(port)
        };
        let master = format!("{}.{}", port("master.port")?, port("master.port.grpc")?);
        let filer = format!("{}.{}", port("filer.port")?, port("filer.port.grpc")?);
        let (s3_port, catalog_port) = (port("s3.port")?, port("s3.port.iceberg")?);
        for unused in ["volume.port", "volume.port.grpc", "s3.port.grpc"] {
            port(unused)?;
        }
        let process = GroupProcess::start("the store", command, &dir.path().join("log"))?;
        let (minio, minio_port) = Self::start_minio(dir.path()).await?;
        until("the store to answer", READY_WITHIN, || async {
            let answers = |port| std::net::TcpStream::connect(("127.0.0.1", port)).is_ok();
            Ok(answers(s3_port) && answers(catalog_port))
        })
        .await?;

        // The catalog keeps its tables in the bucket `warehouse`.
        let script = format!(
            "printf '%s\\n' 's3tables.bucket -create -name warehouse -account admin' |
             \"$0\" shell -master=127.0.0.1:{master} -filer=127.0.0.1:{filer}"
        );
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, &weed]);
        let mut shell = GroupProcess::start("weed shell", shell, &dir.path().join("shell.log"))?;
        shell.ended(READY_WITHIN).await?;
        ensure!(shell.printed()?.contains("ARN"), "{}", shell.tail(20));
        Ok(Self {
            proxy: StoreProxy::start([minio_port, s3_port, catalog_port]).await?,
            _processes: [minio, process],
            dir,
        })
    }

    /// Where `MinIO` has the objects of a bucket on disk.
    #[must_use]
    pub fn directory_of_bucket(&self, bucket: &str) -> PathBuf {
        self.dir.path().join("minio").join(bucket)
    }

    async fn start_minio(dir: &Path) -> Result<(GroupProcess, u16)> {
        for bucket in ["minio/lake", "minio/team"] {
            std::fs::create_dir_all(dir.join(bucket))?;
        }
        let port = free_port()?;
        let mut command = Command::new(required("LIBRA_TEST_MINIO")?);
        command
            .current_dir(dir)
            .args(["server", "minio", "--certs-dir", "certs", "--address"]);
        command.arg(format!("127.0.0.1:{port}")).envs([
            ("MINIO_ROOT_USER", Self::ACCESS_KEY),
            ("MINIO_ROOT_PASSWORD", Self::SECRET_KEY),
            ("MINIO_BROWSER", "off"),
            ("MINIO_UPDATE", "off"),
        ]);
        let process = GroupProcess::start("MinIO", command, &dir.join("minio.log"))?;
        until("MinIO to answer", READY_WITHIN, || async {
            Ok(process.printed()?.contains("API: http"))
        })
        .await?;
        Ok((process, port))
    }

    fn hadoop_settings(&self) -> Vec<(String, String)> {
        let url = self.proxy.url();
        let settings = [
            ("endpoint", url.as_str()),
            ("bucket.warehouse.endpoint", &self.proxy.urls[1]),
            ("endpoint.region", "us-east-1"),
            ("path.style.access", "true"),
            ("access.key", Self::ACCESS_KEY),
            ("secret.key", Self::SECRET_KEY),
        ];
        let settings = settings.map(|(key, value)| (format!("fs.s3a.{key}"), value.to_owned()));
        settings.into()
    }
}

/// An object store, and a metastore whose warehouse is `s3a://lake/warehouse`.
#[derive(Debug)]
pub struct Lake {
    pub metastore: Metastore,
    pub store: ObjectStore,
    /// The class path with s3a, Delta and Iceberg.
    pub jars: String,
}

impl Lake {
    /// Starts both.
    ///
    /// # Errors
    /// If a variable of `tests/lake.sh` is not set, or a server does not start.
    pub async fn start() -> Result<Self> {
        let (jars, store) = (required("LIBRA_TEST_LAKE")?, ObjectStore::start().await?);
        let metastore = Metastore::start_on("s3a://lake/warehouse", &jars, store.hadoop_settings());
        Ok(Self {
            metastore: metastore.await?,
            store,
            jars,
        })
    }

    /// The settings of Spark for the store and both table formats.
    #[must_use]
    pub fn spark_settings(&self) -> Vec<(String, String)> {
        let catalog = self.store.proxy.urls[2].clone();
        let mut settings = lake_settings(self.store.hadoop_settings());
        settings.push(("spark.sql.catalog.ice.uri".to_owned(), catalog));
        settings
    }

    /// A Spark server with Libra's plug-in that has its tables here.
    #[must_use]
    pub fn spark(&self) -> SparkBuilder {
        lake_spark(&self.metastore, &self.jars, self.spark_settings())
    }
}

/// The settings of Spark for both table formats, and for a store with these settings of Hadoop.
fn lake_settings(store: Vec<(String, String)>) -> Vec<(String, String)> {
    let store = store.into_iter();
    let store = store.map(|(key, value)| (format!("spark.hadoop.{key}"), value));
    let formats = FORMAT_SETTINGS.split_whitespace();
    let formats = formats.filter_map(|it| it.split_once('='));
    let formats = formats.map(|(key, value)| (key.to_owned(), value.to_owned()));
    store.chain(formats).collect()
}

fn lake_spark(metastore: &Metastore, jars: &str, settings: Vec<(String, String)>) -> SparkBuilder {
    let mut spark = metastore.spark(SparkServer::builder());
    for jar in jars.split(':') {
        spark = spark.class_path(Path::new(jar));
    }
    for (key, value) in settings {
        spark = spark.conf(&key, &value);
    }
    spark.conf("spark.driver.memory", "1500m")
}

/// Where a scenario keeps its tables.
#[derive(Debug)]
pub enum Catalog {
    Local(Box<Metastore>),
    Lake(Box<Lake>),
    Emulated(Box<Metastore>, Box<Emulator>),
}

impl Catalog {
    /// Starts a metastore, and an object store too if `on_lake` is true.
    ///
    /// # Errors
    /// As [`Lake::start`] and [`Metastore::start`].
    pub async fn start(on_lake: bool) -> Result<Self> {
        Ok(if on_lake {
            Self::Lake(Lake::start().await?.into())
        } else {
            Self::Local(Metastore::start().await?.into())
        })
    }

    /// As [`Self::start`], but with the emulator of `cloud` as the store, if there is one.
    ///
    /// # Errors
    /// If a server does not start.
    pub async fn start_on(on_lake: bool, cloud: Option<Cloud>) -> Result<Self> {
        let Some(cloud) = cloud else {
            return Box::pin(Self::start(on_lake)).await;
        };
        let store = Box::new(Emulator::start(cloud).await?);
        let warehouse = format!("{}/warehouse", store.url);
        let metastore =
            Metastore::start_on(&warehouse, &store.jars, store.hadoop_settings()).await?;
        Ok(Self::Emulated(metastore.into(), store))
    }

    /// A Spark server with Libra's plug-in that has its tables here.
    #[must_use]
    pub fn spark(&self) -> SparkBuilder {
        match self {
            Self::Local(metastore) => metastore.spark(SparkServer::builder()),
            Self::Lake(lake) => lake.spark(),
            Self::Emulated(metastore, store) => {
                let mut settings = lake_settings(store.hadoop_settings());
                settings.extend(store.spark.clone());
                lake_spark(metastore, &store.jars, settings)
            }
        }
    }

    #[must_use]
    pub fn metastore(&self) -> &Metastore {
        match self {
            Self::Local(metastore) | Self::Emulated(metastore, _) => metastore,
            Self::Lake(lake) => &lake.metastore,
        }
    }
}
