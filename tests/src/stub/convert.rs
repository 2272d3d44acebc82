//! Converts Spark Connect's requests to the engine's types.

use libra_proto::spark::{self, execute_plan_request, plan, relation};

use super::engine::{Caller, Execute, compile};

/// Default size of a chunk of a batch, in bytes.
const CHUNK_BYTES: u64 = 4 << 20;

/// Client and session of a call.
pub(super) fn caller(
    user: Option<spark::UserContext>,
    session_id: String,
    observed: Option<String>,
) -> Caller {
    Caller {
        user_id: user.unwrap_or_default().user_id,
        session_id,
        observed,
    }
}

pub(super) fn execute(
    request: spark::ExecutePlanRequest,
    is_limited_to_small_work: bool,
) -> Execute {
    use execute_plan_request::request_option::RequestOption;
    let reattachable = request.request_options.iter().any(|option| {
        matches!(&option.request_option, Some(RequestOption::ReattachOptions(o)) if o.reattachable)
    });
    let chunks = request.request_options.iter().find_map(|option| {
        let Some(RequestOption::ResultChunkingOptions(chunks)) = &option.request_option else {
            return None;
        };
        chunks.allow_arrow_batch_chunking.then_some(*chunks)
    });
    let chunk_bytes = chunks.map(|chunks| {
        let preferred = chunks.preferred_arrow_chunk_size;
        preferred
            .and_then(|bytes| u64::try_from(bytes).ok())
            .unwrap_or(CHUNK_BYTES)
    });
    let root = request.plan.as_ref().and_then(|it| it.op_type.as_ref());
    let source_info = match root {
        Some(plan::OpType::Root(root)) => root.common.clone().unwrap_or_default().source_info,
        _ => String::new(),
    };
    let code = request.plan.and_then(code);
    Execute {
        caller: caller(
            request.user_context,
            request.session_id,
            request.client_observed_server_side_session_id,
        ),
        operation_id: request.operation_id,
        statement: code.as_deref().map(compile),
        code: code.unwrap_or_default().into(),
        source_info,
        reattachable,
        chunk_bytes,
        tags: request.tags,
        is_limited_to_small_work,
    }
}

/// The SQL text of a plan. `None` for other plans and commands.
pub(super) fn code(plan: spark::Plan) -> Option<String> {
    match plan.op_type? {
        plan::OpType::Root(root) => code_of(root),
        plan::OpType::Command(command) => match command.command_type? {
            spark::command::CommandType::SqlCommand(command) => {
                command.input.and_then(code_of).or(Some(command.sql))
            }
            spark::command::CommandType::StreamingQueryCommand(_) => None,
        },
    }
}

fn code_of(relation: spark::Relation) -> Option<String> {
    match relation.rel_type? {
        relation::RelType::Sql(sql) => Some(sql.query),
        relation::RelType::LocalRelation(_) | relation::RelType::Range(_) => None,
    }
}
