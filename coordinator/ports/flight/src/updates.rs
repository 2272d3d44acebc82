//! Statements that change data.

use libra_api::SubmitRequest;
use libra_middleware::Failure;
use libra_proto::sql::classify;
use tonic::Status;
use tonic_types::StatusExt as _;

use super::call::Call;
use super::statements::rows_of;

impl Call {
    /// Runs a statement, and returns the number of changed rows. -1 if Spark does not report it.
    pub(super) async fn update(&self, query: SubmitRequest) -> Result<i64, Failure> {
        let is_query = classify(&query.code).is_query();
        let opened = self.result(query).await?;
        let Some(reader) = &opened.reader else {
            return Ok(-1);
        };
        // Delta's MERGE has further columns, with the parts of this number.
        let mut columns = reader.schema().iter();
        let column = columns.position(|it| &*it.name == "num_affected_rows");
        let Some(column) = column.filter(|_| !is_query && reader.row_count() == 1) else {
            return Ok(-1);
        };
        let rows = rows_of(&opened).await?;
        let count = rows.first().and_then(|row| row.get(column)?.as_i64());
        Ok(count.unwrap_or(-1))
    }

    /// Runs updates one after the other, and returns the total number of changed rows. Stops at the first error.
    pub(super) async fn update_each(&self, queries: Vec<SubmitRequest>) -> Result<i64, Failure> {
        let count = queries.len();
        let mut changed = 0;
        for (n, query) in queries.into_iter().enumerate() {
            let more = self.update(query).await;
            let more = more.map_err(|failure| after_others(failure, n, count))?;
            let is_known = more >= 0 && changed >= 0;
            changed = if is_known { changed + more } else { -1 };
        }
        Ok(changed)
    }
}

/// An update runs once for each row of parameters. If one run fails, adds to its error how many rows have already
/// taken effect. These changes stay, because there are no transactions.
fn after_others(failure: Failure, done: usize, count: usize) -> Failure {
    if count < 2 {
        return failure;
    }
    let with_row = |message: &str| {
        let row = done + 1;
        format!(
            "{message} (parameter row {row} of {count}; earlier rows applied: {done}; later rows were not run)"
        )
    };
    match failure {
        Failure::Status(status) => {
            // Go's clients read the message from the details.
            let details = status.get_error_details();
            Status::with_error_details(status.code(), with_row(status.message()), details).into()
        }
        Failure::Refused(mut error) => {
            error.message = with_row(&error.message);
            Failure::Refused(error)
        }
    }
}
