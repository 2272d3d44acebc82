//! Two users write one table at the same time, also while coordinators are killed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::try_join;

use super::group::{Group, Seat};
use super::order::{Statement, Table, explains, table_of};
use super::user::{Answer, Port, User};
use crate::dice::Dice;
use crate::harness::{Cluster, sleep_for, until};

/// A killed coordinator is ready again within this time.
const READY_WITHIN: Duration = Duration::from_secs(60);
/// Longest time between the beginning of a pair and a kill, in ms. Most statements take longer.
const MAX_KILL_DELAY_MS: u64 = 400;
/// How long the statements sleep that are measured, in ms.
const SLEEP_MS: u64 = 1_000;

/// What two users do at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pair {
    Inserts,
    Overwrites,
    /// Each user replaces a partition of their own.
    Partitions,
    InsertAndOverwrite,
    Creates,
    /// Both drop the table, and create it again.
    DropsAndCreates,
}

/// The kinds of pairs in turn. Half of them are INSERTs, as in the life of most tables.
const PAIRS: [Pair; 10] = [
    Pair::Inserts,
    Pair::Overwrites,
    Pair::Inserts,
    Pair::Partitions,
    Pair::Inserts,
    Pair::InsertAndOverwrite,
    Pair::Inserts,
    Pair::Creates,
    Pair::Inserts,
    Pair::DropsAndCreates,
];

impl Pair {
    fn name(self) -> &'static str {
        match self {
            Self::Inserts => "INSERT and INSERT",
            Self::Overwrites => "OVERWRITE and OVERWRITE",
            Self::Partitions => "OVERWRITE of one partition each",
            Self::InsertAndOverwrite => "INSERT and OVERWRITE",
            Self::Creates => "CREATE TABLE AS of one name",
            Self::DropsAndCreates => "DROP and CREATE TABLE AS of one name",
        }
    }

    /// The statements of a user, 0 or 1, in a turn.
    fn statements(self, turn: u64, user: u64) -> Vec<Statement> {
        let id = 2 * turn + user;
        match self {
            // Every third pair creates a partition.
            Self::Inserts => vec![Statement::Insert((id, turn / 6))],
            Self::InsertAndOverwrite if user == 0 => vec![Statement::Insert((id, 0))],
            Self::InsertAndOverwrite | Self::Overwrites => vec![Statement::Overwrite((id, 0))],
            Self::Partitions => vec![Statement::OverwritePartition((id, user))],
            Self::Creates => vec![Statement::CreateAs((id, 0))],
            Self::DropsAndCreates => vec![Statement::Drop(id), Statement::CreateAs((id, 0))],
        }
    }

    /// Pairs of the same kind with the same number use the same table.
    fn table_number(self, turn: u64) -> u64 {
        match self {
            // A new table from time to time, so that the queries after each pair stay fast.
            Self::Inserts => turn / 20,
            Self::Creates => turn,
            _ => 0,
        }
    }
}

impl Group<'_> {
    /// Lets two users write one table at the same time, and compares the table with what they heard. Kills coordinators
    /// meanwhile.
    ///
    /// # Errors
    /// If a table cannot be created, a client hangs, or a killed coordinator does not come back.
    pub(super) async fn write_at_once(&mut self, pairs: usize, kills: usize) -> Result<()> {
        let turns_per_kill = pairs.div_ceil(kills.max(1));
        let mut tables: BTreeMap<String, Table> = BTreeMap::new();
        let mut faults = 0;
        for (turn, number) in (0..pairs).zip(0..) {
            let (round, kind) = (turn / PAIRS.len(), turn % PAIRS.len());
            let (pair, seats) = (PAIRS[kind], self.seats(round + 5 * kind));
            let table_number = pair.table_number(number);
            // A new table after each error, so that the error is counted once.
            let table = format!("{}_{pair:?}_{table_number}_{faults}", self.tables);
            let before = match tables.remove(&table) {
                Some(known) => known,
                None => self.create_table(pair, &table).await?,
            };
            let statements = [0, 1].map(|user| pair.statements(number, user));
            let is_kill_due = kills > 0 && turn.is_multiple_of(turns_per_kill);
            let kill = is_kill_due.then(|| turn / turns_per_kill);
            let kill = kill_coordinator(self.cluster, kill);
            let (ended, killed) = try_join(self.run(seats, &table, statements), kill).await?;
            let [one, other] = &ended;

            // A REST client repeats its request if its coordinator was killed.
            let query = format!("SELECT id, day FROM {table}");
            let seen = self.users[seats[0].0].read(Port::Rest, &query).await?;
            let after = table_of(&seen).filter(|after| explains(&before, [one, other], after));
            let is_wrong = after.is_none();
            let fault = is_wrong.then(|| format!("{table} has {seen:?} after {ended:?}"));
            self.count(pair.name(), fault);
            for (_, answer) in ended.iter().flatten() {
                let name = match answer {
                    Answer::Rows(_) => "statements of pairs: succeeded",
                    Answer::Failed(_) => "statements of pairs: failed",
                    Answer::Unknown(_) => "statements of pairs: unknown",
                };
                self.report.borrow_mut().add(name, 1);
            }
            self.report
                .borrow_mut()
                .add("kills: coordinator", killed as usize);
            faults += u32::from(is_wrong);
            tables.extend(after.map(|after| (table, after)));
        }
        Ok(())
    }

    async fn create_table(&mut self, pair: Pair, table: &str) -> Result<Table> {
        let partitions = match pair {
            Pair::Creates | Pair::DropsAndCreates => return Ok(None),
            Pair::Inserts | Pair::Partitions => " PARTITIONED BY (day)",
            Pair::Overwrites | Pair::InsertAndOverwrite => "",
        };
        let create = format!("CREATE TABLE {table} (id INT, day INT) USING parquet{partitions}");
        self.users[0].write_all(Port::Rest, &[create]).await?;
        Ok(Some(BTreeSet::new()))
    }

    /// Runs the statements of two users at the same time.
    async fn run(
        &mut self,
        [(one, by), (other, at)]: [Seat; 2],
        table: &str,
        [first, second]: [Vec<Statement>; 2],
    ) -> Result<[Vec<(Statement, Answer)>; 2]> {
        let [one, other] = self.users.get_disjoint_mut([one, other])?;
        let both = try_join(
            one.change(by, table, first),
            other.change(at, table, second),
        );
        Ok(both.await?.into())
    }

    /// Measures whether writers wait for each other: of different tables, and of one table. The statements sleep, so
    /// that sharing the processor does not count.
    ///
    /// # Errors
    /// If a statement fails.
    pub(super) async fn measure_times(&mut self, rounds: u64) -> Result<()> {
        if rounds == 0 {
            return Ok(());
        }
        let tables = ["one", "other"].map(|name| format!("{}_{name}", self.tables));
        for table in &tables {
            self.create_table(Pair::Overwrites, table).await?;
        }
        let [one, other] = self.users.get_disjoint_mut([0, 1])?;
        let write = |table: &str, row: u64| {
            let slept = format!("reflect('java.lang.Thread', 'sleep', bigint({SLEEP_MS}))");
            let rows = format!("SELECT {row} AS id, 0 AS day FROM range(1) WHERE {slept} = 'null'");
            [format!("INSERT OVERWRITE {table} {rows}")]
        };
        let mut times = [const { Vec::new() }; 3];
        for round in 0..rounds {
            let first = write(&tables[0], 2 * round);
            let began = Instant::now();
            one.write_all(Port::Rest, &first).await?;
            times[0].push(began.elapsed().as_secs_f64());
            for (times, table) in times[1..].iter_mut().zip(tables.iter().rev()) {
                let second = write(table, 2 * round + 1);
                let began = Instant::now();
                let first = one.write_all(Port::Rest, &first);
                try_join(first, other.write_all(Port::Rest, &second)).await?;
                times.push(began.elapsed().as_secs_f64());
            }
        }
        let cases = [
            "alone",
            "beside a writer of another table",
            "beside a writer of the same table",
        ];
        for (case, times) in cases.iter().zip(times) {
            let name = format!("an OVERWRITE that sleeps for 1 s, {case}, s");
            for time in times {
                self.report.borrow_mut().sample(&name, time);
            }
        }
        Ok(())
    }
}

impl User {
    /// Runs statements on a table, and returns each with its answer.
    async fn change(
        &mut self,
        port: Port,
        table: &str,
        statements: Vec<Statement>,
    ) -> Result<Vec<(Statement, Answer)>> {
        let mut ended = Vec::new();
        for statement in statements {
            let answer = self.write(port, &statement.sql(table)).await?;
            ended.push((statement, answer));
        }
        Ok(ended)
    }
}

/// Kills a coordinator while others of its cluster run. Its watchdog starts it again. `number` selects the coordinator;
/// `None` = no kill. Returns the number of kills.
async fn kill_coordinator(cluster: &Cluster, number: Option<usize>) -> Result<u32> {
    let Some(number) = number else {
        return Ok(0);
    };
    ensure!(cluster.ids().len() > 1, "the cluster has one coordinator");
    for api in cluster.apis() {
        until("all coordinators to be ready", READY_WITHIN, || async {
            Ok(api.ready().await)
        })
        .await?;
    }
    let delay = Dice::new(u64::try_from(number)?, 0).below(MAX_KILL_DELAY_MS);
    sleep_for(Duration::from_millis(delay)).await;
    let ids = cluster.ids();
    cluster.crash(ids[number % ids.len()])?;
    Ok(1)
}
