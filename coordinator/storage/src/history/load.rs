//! How many statements of each pool ran and waited, minute by minute. The numbers follow from the times in the
//! statements' records. So all nodes have the same ones, also after a restart.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use libra_proto::registry::StatementRecord;
use rusqlite::{Connection, params};

const MINUTE_MS: u64 = 60_000;
/// How long the load is kept: a little more than the day that the console shows.
const KEPT_MS: u64 = 25 * 60 * MINUTE_MS;

pub(super) const TABLES: &str = "
    CREATE TABLE pool_minutes (
        from_ms INTEGER NOT NULL, pool TEXT NOT NULL, running_ms INTEGER NOT NULL, waiting_ms INTEGER NOT NULL,
        longest_wait_ms INTEGER NOT NULL, PRIMARY KEY (from_ms, pool)) WITHOUT ROWID;";

/// The load of one pool during one step of time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// The sum of the times that statements ran. Divided by the step's length, it is their average number.
    pub running_ms: u64,
    /// The same for statements that waited for their start.
    pub waiting_ms: u64,
    /// The longest time that one of those statements had waited so far.
    pub longest_wait_ms: u64,
}

/// Loads by pool, and by the start of the step in ms since the Unix epoch. Steps without load are absent.
pub type Loads = BTreeMap<String, BTreeMap<u64, Load>>;

/// Selects the load of the last day, or of a part of it.
#[derive(Debug, Clone)]
pub struct LoadReport {
    /// In ms since the Unix epoch. It starts at a multiple of `step_ms`, and ends now.
    pub period_ms: Range<u64>,
    /// A multiple of a minute.
    pub step_ms: u64,
    /// The statements that the history may not have yet.
    pub recent: Vec<Arc<StatementRecord>>,
}

impl LoadReport {
    pub(super) fn run(&self, connection: &Connection) -> rusqlite::Result<Loads> {
        // Without a transaction, a statement that is written between the two queries would not count.
        let transaction = connection.unchecked_transaction()?;
        let mut query = transaction.prepare_cached(
            "SELECT pool, from_ms / ?2 * ?2, sum(running_ms), sum(waiting_ms), max(longest_wait_ms)
             FROM pool_minutes WHERE from_ms >= ?1 GROUP BY 1, 2",
        )?;
        let mut rows = query.query([self.period_ms.start, self.step_ms])?;
        let mut loads = Loads::new();
        while let Some(row) = rows.next()? {
            let (pool, from_ms, running_ms, waiting_ms, longest_wait_ms) = row.try_into()?;
            let load = Load {
                running_ms,
                waiting_ms,
                longest_wait_ms,
            };
            loads.entry(pool).or_default().insert(from_ms, load);
        }
        let mut stored = transaction.prepare_cached("SELECT 1 FROM statements WHERE job = ?1")?;
        for statement in &self.recent {
            if !stored.exists([statement.job])? {
                add(&mut loads, statement, &self.period_ms, self.step_ms);
            }
        }
        Ok(loads)
    }
}

/// Adds an ended statement to loads that [`write()`] stores.
pub(super) fn count(loads: &mut Loads, statement: &StatementRecord) {
    let end_ms = statement.completed_at_ms;
    add(
        loads,
        statement,
        &(end_ms.saturating_sub(KEPT_MS)..end_ms),
        MINUTE_MS,
    );
}

/// Adds what a statement did within a period. A statement that has not ended counts until the period's end.
fn add(loads: &mut Loads, statement: &StatementRecord, period_ms: &Range<u64>, step_ms: u64) {
    let at_most = |ms: u64, latest: u64| if ms == 0 { latest } else { ms.min(latest) };
    let end_ms = at_most(statement.completed_at_ms, period_ms.end);
    let start_ms = at_most(statement.started_at_ms, end_ms);
    let steps = loads.entry(statement.pool.clone()).or_default();
    let mut from_ms = statement.submitted_at_ms.max(period_ms.start);
    while from_ms < end_ms {
        let step_from_ms = from_ms - from_ms % step_ms;
        let until_ms = end_ms.min(step_from_ms + step_ms);
        let waited_until_ms = start_ms.clamp(from_ms, until_ms);
        let load = steps.entry(step_from_ms).or_default();
        load.running_ms += until_ms - waited_until_ms;
        if waited_until_ms > from_ms {
            load.waiting_ms += waited_until_ms - from_ms;
            load.longest_wait_ms = load
                .longest_wait_ms
                .max(waited_until_ms - statement.submitted_at_ms);
        }
        from_ms = until_ms;
    }
}

pub(super) fn write(connection: &Connection, loads: &Loads) -> rusqlite::Result<()> {
    let mut add = connection.prepare_cached(
        "INSERT INTO pool_minutes VALUES (?1, ?2, ?3, ?4, ?5) ON CONFLICT DO UPDATE SET
         running_ms = running_ms + ?3, waiting_ms = waiting_ms + ?4, longest_wait_ms = max(longest_wait_ms, ?5)",
    )?;
    for (pool, steps) in loads {
        for (from_ms, load) in steps {
            add.execute(params![
                from_ms,
                pool,
                load.running_ms,
                load.waiting_ms,
                load.longest_wait_ms
            ])?;
        }
    }
    Ok(())
}

pub(super) fn trim(connection: &Connection) -> rusqlite::Result<()> {
    let delete =
        "DELETE FROM pool_minutes WHERE from_ms < (SELECT max(from_ms) FROM pool_minutes) - ?1";
    connection.execute(delete, [KEPT_MS]).map(drop)
}
