//! What users bring from Livy and `spark-submit`. These cases share the Spark of another test.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use libra_api::BatchState;
use libra_tests::harness::{Api, Cluster, Libra, SparkServer, libra, until_some};
use libra_tests::scenarios::batches::{Program, ended, submit};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::batches::{TIME_LIMIT, log};
use crate::common::admin;

const JOB: &str = "
import os, threading
from pyspark import SparkFiles
from pyspark.sql import SparkSession
import my_helper

def check_files(_):
    assert os.environ['PYTHON_OF'] == 'the archive'
    assert open('b.conf').read() == open(SparkFiles.get('b.conf')).read() == 'a.conf'
    assert open('new name.txt').read() == 'old name.txt'
    assert open('März (1).csv').read() == 'März (1).csv'
    assert open('remote.txt').read() == 'from the web'

spark = SparkSession.builder.getOrCreate()
check_files(None)
assert os.environ['DAY'] == 'Monday'
assert spark.conf.get('spark.x') == ''
assert 'libra' in spark.conf.get('spark.sql.sources.commitProtocolClass')
assert spark._jvm.Runtime.getRuntime().maxMemory() <= 600 << 20
assert spark._jvm.System.getProperty('own') == 'option'
spark.sparkContext.parallelize(range(20), 20).foreach(check_files)
spark.stop()

spark = SparkSession.builder.master('local').getOrCreate()
users = []
thread = threading.Thread(target=lambda: users.append(spark.sql('SELECT current_user()').first()[0]))
thread.start()
thread.join()
print('the second thread works for', users)
spark.range(1).write.saveAsTable('written')
spark.sql('CREATE TABLE copied USING parquet AS SELECT * FROM written')

spark.sparkContext.setJobGroup('etl: a/b', 'any text')
spark.conf.set('mapreduce.fileoutputcommitter.algorithm.version', '2')
spark.conf.set('spark.sql.sources.commitProtocolClass',
               'org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol')
spark.range(1).write.parquet('directory')
kept = spark.read.parquet('directory')
spark.range(3).write.parquet('directory', mode='overwrite')
assert 'libra' in spark.conf.get('spark.sql.sources.commitProtocolClass')
assert kept.count() == 3
cached = kept.selectExpr('id', '''reflect('java.util.UUID', 'randomUUID') AS text''').cache()
assert sorted(cached.collect()) == sorted(cached.where('id >= 0').collect()), 'the cache was filled twice'
";
const SPARKS_PROTOCOL: &str =
    "org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol";
const PYTHON: &str = "#!/bin/sh\nPYTHON_OF='the archive' exec python3 \"$@\"\n";

/// Writes the files of [`JOB`]. The archive has a Python that tells where it comes from.
fn write_files(directory: &Path) -> Result<()> {
    fs::write(directory.join("my job.py"), JOB)?;
    for name in ["a.conf", "old name.txt", "März (1).csv"] {
        fs::write(directory.join(name), name)?;
    }
    fs::write(directory.join("my_helper.py"), "")?;
    fs::create_dir(directory.join("bin"))?;
    fs::write(directory.join("bin/python"), PYTHON)?;
    fs::set_permissions(
        directory.join("bin/python"),
        fs::Permissions::from_mode(0o755),
    )?;
    for command in [
        ["tar", "czf", "my env.tar.gz", "bin"],
        ["jar", "cf", "my modules.zip", "my_helper.py"],
    ] {
        let mut run = Command::new(command[0]);
        ensure!(
            run.args(&command[1..])
                .current_dir(directory)
                .status()?
                .success()
        );
    }
    Ok(())
}

pub(crate) async fn a_batch_of_a_former_cluster_needs_no_change(cluster: &Cluster) -> Result<()> {
    let directory = tempfile::tempdir()?;
    write_files(directory.path())?;
    let (api, at) = (cluster.api(1)?, directory.path().display());
    let url = api.base();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let web = listener.local_addr()?;
    let files = axum::Router::new().fallback(async || "from the web");
    tokio::spawn(axum::serve(listener, files).into_future());
    let line = format!(
        "submit|--url|{url}|--user|ann|--detach|{at}/my job.py|--master|yarn|--deploy-mode|cluster\
         |--driver-memory|600m|--driver-java-options|-Down=option|--py-files|{at}/my modules.zip\
         |--files|{at}/a.conf#b.conf,{at}/old name.txt#new name.txt,{at}/März (1).csv,\
         http://{web}/download#remote.txt\
         |--archives|{at}/my env.tar.gz#environment|--conf|spark.pyspark.python=./environment/bin/python\
         |--conf|spark.x=|--conf|spark.yarn.maxAppAttempts=1|--conf|spark.yarn.appMasterEnv.DAY=Monday\
         |--conf|spark.executor.extraJavaOptions=-Dx=y|--conf|spark.sql.sources.commitProtocolClass={SPARKS_PROTOCOL}"
    );
    let submitted = libra(&line.split('|').collect::<Vec<_>>()).await?;
    let id = submitted.expect(0)?.out.trim().to_owned();
    let batch = ended(api, &id, TIME_LIMIT).await?;
    let text = log(api, &batch).await?;
    ensure!(batch.state == BatchState::Succeeded, "{batch:?}\n{text}");
    for part in [
        "the second thread works for ['ann']",
        "[Libra] spark.master is ignored",
        "[Libra] spark.submit.deployMode is ignored",
        "[Libra] spark.yarn.maxAppAttempts is ignored",
        "[Libra] spark.sql.sources.commitProtocolClass is ignored",
    ] {
        ensure!(text.contains(part), "{part}: {text}");
    }
    ensure!(
        batch.usage.tasks > 20,
        "a SparkContext does not count: {batch:?}"
    );
    ensure!(
        batch.reads == ["spark_catalog.default.written"],
        "{batch:?}"
    );

    for (table, is_found) in [
        ("written", true),
        ("default.copied", true),
        ("other", false),
    ] {
        let list = admin(
            cluster.node(2)?,
            &format!("statements list --table {table}"),
        )
        .await?
        .expect(0)?;
        ensure!(list.out.contains(&id) == is_found, "{table}");
    }
    let of_ann = api.statements("table=written&user=ann").await?;
    ensure!(of_ann.batches.len() == 1, "{of_ann:?}");
    ensure!(
        api.statements("table=written&user=bob")
            .await?
            .batches
            .is_empty()
    );
    Ok(())
}

/// Hadoop's `viewfs` stands in for HDFS: the driver's disk has no `/user/ann`.
pub(crate) async fn a_livy_path_is_in_the_default_file_system(cluster: &Cluster) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let job = "import sys, my_helper\nprint(open('b.conf').read(), sys.argv[1])";
    for (name, text) in [
        ("my job.py", job),
        ("my_helper.py", ""),
        ("a.conf", "found"),
    ] {
        fs::write(directory.path().join(name), text)?;
    }
    let body = json!({
        "file": "/user/ann/my job.py", "files": ["/user/ann/a.conf#b.conf"], "args": ["default-fs:/text"],
        "conf": {
            "spark.submit.pyFiles": "/user/ann/my_helper.py",
            "spark.hadoop.fs.defaultFS": "viewfs://site/",
            "spark.hadoop.fs.viewfs.mounttable.site.link./user/ann": format!("file://{}", directory.path().display()),
        }
    });
    let livy = Api::new(&format!("http://127.0.0.1:{}", cluster.node(1)?.livy()))?;
    let request = livy.request(Method::POST, "/batches/").json(&body);
    let created: Value = livy.send(request).await?.json(&[201])?;
    let api = cluster.api(1)?;
    let batch = ended(api, &format!("batch-{}", created["id"]), TIME_LIMIT).await?;
    let text = log(api, &batch).await?;
    ensure!(text.contains("found default-fs:/text"), "{batch:?}\n{text}");
    Ok(())
}

pub(crate) async fn a_jar_whose_main_throws_fails_though_it_leaves_a_thread(
    cluster: &Cluster,
) -> Result<()> {
    let (program, api) = (Program::compile()?, cluster.api(1)?);
    let batch = submit(api, &program.batch("throws", 0, 0)).await?;
    let batch = ended(api, &batch.batch_id, TIME_LIMIT).await?;
    let error = &batch.error.as_ref().context("no error")?.message;
    ensure!(
        batch.exit_code == Some(1) && error.contains("IllegalStateException: no input"),
        "{batch:?}"
    );
    Ok(())
}

pub(crate) async fn a_livy_statement_sees_the_write_before_it(spark: &SparkServer) -> Result<()> {
    let node = Libra::on(&spark.address()).start().await?;
    let livy = Api::new(&format!("http://127.0.0.1:{}", node.livy()))?;
    let post = async |path: &str, body: Value| {
        let request = livy.request(Method::POST, path).json(&body);
        livy.send(request).await?.json::<Value>(&[201])
    };
    let conf = json!({
        "spark.master": "yarn",
        "spark.scheduler.pool": "a",
        "spark.yarn.queue": "b",
        "spark.sql.sources.commitProtocolClass": SPARKS_PROTOCOL,
    });
    let session = post("/sessions", json!({"name": "etl", "conf": conf})).await?;
    let notes = session["log"].to_string();
    ensure!(notes.contains("commitProtocolClass"), "{session}");
    let statements = "/sessions/etl/statements";
    let slow = "WHERE reflect('java.lang.Thread', 'sleep', 2000L + id) IS NOT NULL";
    let mut last = Value::Null;
    for code in [
        "CREATE TABLE in_order USING parquet AS SELECT 1L AS id",
        &format!("INSERT OVERWRITE in_order SELECT id FROM range(2, 3) {slow}"),
        "SELECT id, 1.50, array(12345678901234567890.10), map(0.1, named_struct('a', -0.5)) FROM in_order",
    ] {
        last = post(statements, json!({"code": code})).await?;
    }
    ensure!(last["state"] == "waiting", "{last}");
    let list = until_some("the query to end", TIME_LIMIT, || async {
        let list = livy.get(&format!("{statements}?from=2")).await?.text();
        Ok(list.contains(r#""state":"available""#).then_some(list))
    });
    let list = list.await?;
    let rows = r#""data":[[2,1.50,[12345678901234567890.10],[[0.1,{"a":-0.5}]]]]"#;
    ensure!(list.contains(rows), "{list}");
    Ok(())
}
