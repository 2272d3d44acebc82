//! Draws the statements and the times of their cancels from the seed. PURE.

use std::time::Duration;

use crate::dice::Dice;

/// Rows of an INSERT with literal values: about 160 KB of SQL, which Spark plans for 1-2 s.
const LITERALS: u64 = 20_000;
/// The other statements write 10^3 to 10^6 rows, times 1 to 9.
const ROW_COUNT_POWERS: u64 = 4;

/// Form of a statement that writes rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// `INSERT INTO … VALUES …`
    Literals,
    /// `INSERT INTO … SELECT … FROM range(n)`
    Range,
    /// `CREATE TABLE … AS SELECT … FROM range(n)`
    NewTable,
}

/// A statement that writes into a table of its own, and is cancelled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Planned {
    pub(super) table: String,
    /// Rows that one run of the statement writes.
    pub(super) rows: u64,
    /// Time between the acceptance of the statement and the cancel request.
    pub(super) cancelled_after: Duration,
    form: Form,
}

impl Planned {
    pub(super) fn draw(table: String, latest: Duration, dice: &mut Dice) -> Self {
        let form = match dice.below(4) {
            0 => Form::Literals,
            1 => Form::NewTable,
            _ => Form::Range,
        };
        let exponent = u32::try_from(3 + dice.below(ROW_COUNT_POWERS)).unwrap_or(3);
        let drawn_rows = 10_u64.pow(exponent) * (1 + dice.below(9));
        let latest_ms = u64::try_from(latest.as_millis()).unwrap_or(u64::MAX);
        Self {
            table,
            rows: if form == Form::Literals {
                LITERALS
            } else {
                drawn_rows
            },
            cancelled_after: Duration::from_millis(dice.below(latest_ms.saturating_add(1))),
            form,
        }
    }

    /// SQL to run before the statement, if it needs an existing table.
    pub(super) fn setup_sql(&self) -> Option<String> {
        let table = &self.table;
        let exists = self.form != Form::NewTable;
        exists.then(|| format!("CREATE TABLE {table} (id BIGINT) USING parquet"))
    }

    /// SQL of the statement.
    pub(super) fn sql(&self) -> String {
        let (table, rows) = (&self.table, self.rows);
        match self.form {
            Form::Literals => {
                let values: Vec<String> = (0..rows).map(|id| format!("({id})")).collect();
                format!("INSERT INTO {table} VALUES {}", values.join(","))
            }
            Form::Range => format!("INSERT INTO {table} SELECT id FROM range({rows})"),
            Form::NewTable => {
                format!("CREATE TABLE {table} USING parquet AS SELECT id FROM range({rows})")
            }
        }
    }

    /// Short description for the report.
    pub(super) fn text(&self) -> String {
        let form = match self.form {
            Form::Literals => "INSERT of literal values",
            Form::Range => "INSERT of a range",
            Form::NewTable => "CREATE TABLE AS SELECT",
        };
        let after = self.cancelled_after.as_millis();
        format!("{form}, {} rows, cancelled after {after} ms", self.rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_decides_and_every_form_comes() {
        let latest = Duration::from_secs(3);
        let draw = |seed| -> Vec<Planned> {
            let mut dice = Dice::new(seed, 0);
            let tables = (0..40).map(|n| format!("t_{n}"));
            let planned = tables.map(|table| Planned::draw(table, latest, &mut dice));
            planned.collect()
        };
        let planned = draw(7);
        assert_eq!(planned, draw(7));
        assert_ne!(planned, draw(8));
        for form in [Form::Literals, Form::Range, Form::NewTable] {
            assert!(planned.iter().any(|one| one.form == form), "{form:?}");
        }
        assert!(planned.iter().all(|one| one.cancelled_after <= latest));
    }
}
