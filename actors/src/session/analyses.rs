//! Finds out when Spark has analyzed a running statement for which a change of the session waits, such as a `USE`.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{NoteAnalyzed, command};
use libra_proto::types::JobId;
use tokio::time::sleep;

use super::state::State;
use crate::ports::RegistryPort;
use crate::pump::AbortOnDrop;
use crate::spark::SparkSession;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Gives each awaited statement a task that asks Spark about it.
pub(super) fn watch(state: &mut State) {
    let awaited = state.ports.registry.awaited_analyses(&state.id);
    // Tasks that remain in `earlier` belong to statements that are no longer awaited. Dropping them aborts them.
    let mut earlier = std::mem::take(&mut state.analyses);
    for statement in awaited {
        let key = (JobId(statement.job), statement.operation_id.clone());
        let task = earlier.remove(&key).or_else(|| {
            let (spark, registry) = (state.spark()?, Arc::clone(&state.ports.registry));
            let note = NoteAnalyzed {
                job: statement.job,
                operation_id: statement.operation_id.clone(),
                spark_session_id: spark.session_id(),
            };
            let task = state.tasks.spawn(report(spark, registry, note));
            Some(AbortOnDrop::new(task))
        });
        state.analyses.extend(task.map(|task| (key, task)));
    }
}

/// Runs until it is aborted, so a lost command is repeated. Most statements end before the first check.
async fn report(spark: SparkSession, registry: Arc<dyn RegistryPort>, note: NoteAnalyzed) {
    loop {
        sleep(CHECK_INTERVAL).await;
        if spark.is_analyzed(&note.operation_id).await {
            let analyzed = command::Kind::NoteAnalyzed(note.clone());
            let _ = registry.propose(analyzed).await;
        }
    }
}
