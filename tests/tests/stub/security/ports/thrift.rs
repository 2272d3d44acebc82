//! The rows of the Thrift port, and just enough of its protocol to send them.

use anyhow::{Context as _, Result};

use super::rows::RUN;
use super::{Permissions, Request, Row};

/// Uses Alice's session, or a statement in it. Only she and administrators find them.
const SESSION: Permissions = "????00++?";
const OPERATION: Permissions = "??+?00++?";

/// `session` and `operation` are the identifiers in two handles of Alice.
pub(super) fn rows([session, operation]: &[Vec<u8>; 2]) -> Vec<Row> {
    let row = |method: &str, permissions, identifier: &[u8]| Row {
        operation: format!("Thrift/{method}"),
        permissions,
        request: Request::Thrift(method.to_owned(), identifier.to_vec()),
    };
    let on_operation = "GetOperationStatus GetQueryId GetResultSetMetadata FetchResults CancelOperation CloseOperation";
    let on_session = "GetInfo SetClientInfo ExecuteStatement GetTypeInfo GetCatalogs GetSchemas GetTables GetTableTypes \
                      GetColumns GetFunctions GetPrimaryKeys GetCrossReference CloseSession";
    let mut rows = vec![row("OpenSession", RUN, session)];
    rows.extend(
        on_operation
            .split(' ')
            .map(|it| row(it, OPERATION, operation)),
    );
    rows.extend(on_session.split(' ').map(|it| row(it, SESSION, session)));
    rows
}

/// A call whose request has a handle as field 1, and `SELECT 1` as field 2. Methods ignore what they do not expect.
pub(super) fn call(method: &str, identifier: &[u8]) -> Vec<u8> {
    let name = [&method.len().to_be_bytes()[4..], method.as_bytes()].concat();
    let three_structs = b"\x0c\0\x01".repeat(3);
    [
        &b"\x80\x01\0\x01"[..],
        &name,
        &[0; 4],
        &three_structs,
        identifier,
        b"\0\0\x0b\0\x02\0\0\0\x08SELECT 1\0\0",
    ]
    .concat()
}

/// The two fields of the identifier in the handle of an answer.
pub(super) fn identifier(answer: &[u8]) -> Result<Vec<u8>> {
    let found = answer
        .windows(46)
        .find(|it| it.starts_with(b"\x0b\0\x01\0\0\0\x10"));
    Ok(found
        .with_context(|| format!("no handle in {}", answer.escape_ascii()))?
        .to_vec())
}
