//! `libra.system.sessions`, in the order of their ids.

use libra_actors::spark::RowsRequest;
use serde_json::{Value, json};

use super::page::{Bounds, PAGE_ROWS, Page, Row, timestamp};
use crate::{BackgroundService, Caller, ServiceError, SessionFilter, SessionSnapshot};

pub(super) async fn read(
    service: &BackgroundService,
    caller: &Caller,
    request: &RowsRequest,
) -> Result<Page, ServiceError> {
    let filter = SessionFilter {
        user: Bounds(request).only_text("user_name"),
        ..SessionFilter::default()
    };
    let after = request.after.as_deref().map(str::parse).transpose();
    let after = after.map_err(ServiceError::internal)?;
    let page = service
        .sessions
        .sessions(caller, &filter, after.as_ref(), PAGE_ROWS)
        .await?;
    let rows = page
        .sessions
        .iter()
        .map(|snapshot| SessionRow { caller, snapshot });
    Page::of(request, rows, page.next)
}

struct SessionRow<'a> {
    caller: &'a Caller,
    snapshot: &'a SessionSnapshot,
}

impl Row for SessionRow<'_> {
    fn value(&self, column: &str) -> Option<Value> {
        let Self { caller, snapshot } = self;
        let record = &snapshot.record;
        Some(match column {
            "session_id" => json!(caller.name_of_session(&record.session_id)),
            "user_name" => json!(record.user),
            "state" => json!(snapshot.state),
            "mode" => json!(record.mode().label()),
            "server_group" => json!(record.group()),
            "server" => json!(snapshot.server.as_ref().map_or(&record.server, |it| &it.id)),
            "owner_node_id" => json!(record.owner_node),
            "create_time" => timestamp(record.created_at_ms),
            "last_activity_time" => timestamp(record.last_activity_ms),
            "queued_statements" => json!(snapshot.counts.queued),
            "running_statements" => json!(snapshot.counts.running),
            "total_statements" => json!(record.total_statements),
            _ => return None,
        })
    }
}
