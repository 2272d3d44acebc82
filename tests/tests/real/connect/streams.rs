//! Streaming queries: they call Python functions of their client, and are listed as running statements until they end.

use anyhow::Result;
use libra_tests::harness::{Libra, Marker, SharedSpark, State, Statement, until};
use serde_json::json;

use super::clients::Notebook;
use crate::common::TIME_LIMIT;

/// Python functions for batches, rows and events. Spark calls each in a process of its own.
const CALLBACKS: &str = "
import os, tempfile, time
from pyspark.sql.streaming import StreamingQueryListener
folder = tempfile.mkdtemp()
names = lambda: {name.split('-')[0] for name in os.listdir(folder)}

def note(name):
    open(f'{folder}/{name}-{os.getpid()}', 'w').close()

def batches(batch, number):
    batch.sparkSession.sql('SELECT 1').collect()
    batch.write.mode('append').saveAsTable(table)
    note('batches')

class Listener(StreamingQueryListener):
    def onQueryStarted(self, event): note('started')
    def onQueryProgress(self, event): pass
    def onQueryTerminated(self, event): note('terminated')

spark.streams.addListener(Listener())
# Each partition has a Python process of its own.
rate = lambda: spark.readStream.format('rate').option('numPartitions', 1).load()
";

const START_QUERIES: &str = "
queries = [
    rate().writeStream.foreachBatch(batches).start(),
    rate().writeStream.foreach(lambda row: note('rows')).start(),
    rate().writeStream.format('noop').start(),
]
[query.isActive for query in queries]
";

/// Waits for all calls. Returns exceptions of the queries, or else the functions that were not called in time.
const WAIT_FOR_CALLS: &str = "
wanted = {'batches', 'rows', 'started'}
failed = lambda: [str(query.exception()) for query in queries if query.exception()]
deadline = time.monotonic() + 100
while wanted - names() and not failed() and time.monotonic() < deadline:
    time.sleep(0.2)
failed() or sorted(wanted - names())
";

/// The statements that are, or were, streaming queries.
async fn streams(libra: &Libra) -> Result<Vec<Statement>> {
    let all = libra.api.statements("limit=1000").await?.statements;
    let is_stream = |it: &Statement| it.code.starts_with("WriteStream");
    Ok(all.into_iter().filter(is_stream).collect())
}

#[tokio::test]
async fn long_real_streaming_queries_call_python_and_are_listed_until_they_are_cancelled()
-> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.limits.streaming-queries", 6)
        .start()
        .await?;
    let mut notebook = Notebook::at(&libra, ";user_id=ann@example.org")?;
    notebook
        .run(&format!("table = 'streamed_{}'", Marker::new()))
        .await?;
    notebook.run(CALLBACKS).await?;
    assert_eq!(
        notebook.run(START_QUERIES).await?,
        json!([true, true, true])
    );
    assert_eq!(
        notebook.run(WAIT_FOR_CALLS).await?,
        json!([]),
        "not called, or why not"
    );

    // The queries are listed with their user, and do not use the only slot.
    let running = streams(&libra).await?;
    assert_eq!(running.len(), 3);
    for statement in &running {
        assert_eq!(statement.state, State::Running, "{statement:?}");
        assert_eq!(statement.user, "ann@example.org");
    }
    assert_eq!(notebook.run("spark.range(3).count()").await?, json!(3));
    let error = notebook
        .error_of("rate().writeStream.format('noop').start()")
        .await?;
    let share = "your share of libra.limits.streaming-queries: 3 of 6";
    assert!(error.message.contains(share), "{}", error.message);

    // Libra cancels one query. The client stops the others.
    let cancelled = &running[0];
    libra
        .api
        .cancel(&cancelled.session_id, &cancelled.job_id)
        .await?;
    let ended = libra.api.ended(&cancelled.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Cancelled, "{ended:?}");
    let active = notebook
        .run("sum(query.isActive for query in queries)")
        .await?;
    assert_eq!(active, json!(2));
    notebook.run("[query.stop() for query in queries]").await?;
    until(
        "the list to have no running streams",
        TIME_LIMIT,
        || async {
            let all = streams(&libra).await?;
            Ok(all.iter().all(|it| it.state.has_ended()))
        },
    )
    .await
}
