//! The statements of lost Spark Connect clients free their slots soon, even if a node dies too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_proto::spark::execute_plan_request::{RequestOption, request_option};
use libra_proto::spark::execute_plan_response::ResponseType;
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_proto::spark::{
    ExecutePlanRequest, Plan, ReattachExecuteRequest, ReattachOptions, Relation, Sql, UserContext,
    plan, relation,
};
use libra_tests::harness::{Api, Cluster, State, until, until_some};
use tokio::time::timeout;
use tonic::transport::Channel;
use uuid::Uuid;

use super::{TIME_LIMIT, sql, stub, three_nodes};

const CLIENTS: usize = 9;
const SLOTS: usize = 10;
/// Much less than the five minutes that a client has to reconnect.
const FREE_SLOT_TIMEOUT: Duration = Duration::from_secs(40);

struct Client {
    rpc: SparkConnectServiceClient<Channel>,
    session: String,
}

impl Client {
    async fn at(cluster: &Cluster, node: u64) -> Result<Self> {
        let url = format!("http://127.0.0.1:{}", cluster.node(node)?.connect());
        Ok(Self {
            rpc: SparkConnectServiceClient::new(Channel::from_shared(url)?.connect().await?),
            session: Uuid::new_v4().to_string(),
        })
    }

    fn user() -> Option<UserContext> {
        Some(UserContext {
            user_id: "ann".to_owned(),
            ..UserContext::default()
        })
    }

    fn execute(&self, operation: &str, code: &str) -> ExecutePlanRequest {
        let query = Sql {
            query: code.to_owned(),
            ..Sql::default()
        };
        let reattachable = ReattachOptions { reattachable: true };
        ExecutePlanRequest {
            session_id: self.session.clone(),
            user_context: Self::user(),
            operation_id: Some(operation.to_owned()),
            plan: Some(Plan {
                op_type: Some(plan::OpType::Root(Relation {
                    rel_type: Some(relation::RelType::Sql(query)),
                    common: None,
                })),
            }),
            request_options: vec![RequestOption {
                request_option: Some(request_option::RequestOption::ReattachOptions(reattachable)),
            }],
            ..ExecutePlanRequest::default()
        }
    }

    /// Reattaches to an operation. Returns the number of its rows.
    async fn rows_of(&mut self, operation: String) -> Result<i64> {
        let reattach = ReattachExecuteRequest {
            session_id: self.session.clone(),
            user_context: Self::user(),
            operation_id: operation,
            ..ReattachExecuteRequest::default()
        };
        let mut responses = self.rpc.reattach_execute(reattach).await?.into_inner();
        let mut rows = 0;
        loop {
            let response = responses.message().await?;
            match response.context("the result is not whole")?.response_type {
                Some(ResponseType::ArrowBatch(batch)) => rows += batch.row_count,
                Some(ResponseType::ResultComplete(_)) => return Ok(rows),
                _ => {}
            }
        }
    }

    /// Sends one statement after the other, until one fails or `is_over`. After a failure the client does not
    /// reconnect.
    async fn submit_until(mut self, is_over: Arc<AtomicBool>) {
        while !is_over.load(Ordering::Relaxed) {
            let operation = Uuid::new_v4().to_string();
            let request = self.execute(&operation, &sql("delay_ms=20").code);
            let Ok(responses) = self.rpc.execute_plan(request).await else {
                return;
            };
            let mut responses = responses.into_inner();
            while let Ok(Some(_)) = responses.message().await {}
        }
    }
}

/// Submits one statement for each slot, and waits until all run at once.
async fn until_all_slots_free(api: &Api) -> Result<()> {
    let mut jobs = Vec::new();
    for _ in 0..SLOTS {
        // No other pool can take the reserved slot.
        let submit = sql("delay_ms=600000").pool("interactive");
        let submitted = api.submit("default", &submit).await?;
        jobs.push(submitted.job_id);
    }
    until("all slots to be free", FREE_SLOT_TIMEOUT, || async {
        for job in &jobs {
            if api.statement(job).await?.state != State::Running {
                return Ok(false);
            }
        }
        Ok(true)
    })
    .await?;
    for job in &jobs {
        api.cancel("default", job).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_that_submit_while_the_leader_dies_leave_no_slots_taken() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let leader = cluster.leader().await?;
    let is_over = Arc::new(AtomicBool::new(false));
    let mut clients = Vec::new();
    for n in 0..CLIENTS {
        let ids = cluster.ids();
        let client = Client::at(&cluster, ids[n % ids.len()]).await?;
        clients.push(tokio::spawn(client.submit_until(Arc::clone(&is_over))));
    }
    until("the clients to submit", TIME_LIMIT, || async {
        let all = cluster.api(leader)?.statements("limit=100").await?;
        Ok(all.statements.len() > 5 * CLIENTS)
    })
    .await?;
    cluster.kill9(leader)?;
    is_over.store(true, Ordering::Relaxed);
    for client in &clients {
        client.abort();
    }
    let survivor = cluster.others(leader)[0];
    until_all_slots_free(cluster.api(survivor)?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_slot_of_a_lost_client_is_free_soon_and_its_rows_wait_for_it() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).start().await?;
    let [first, second, _] = cluster.ids()[..] else {
        anyhow::bail!("not three nodes");
    };
    let mut client = Client::at(&cluster, first).await?;
    let operation = Uuid::new_v4().to_string();
    let code = sql("rows=3 delay_ms=500").code;
    let request = client.execute(&operation, &code);
    let responses = client.rpc.execute_plan(request).await?;
    drop(responses);
    let statement = until_some(
        "the statement to end without its client",
        FREE_SLOT_TIMEOUT,
        || async {
            let all = cluster
                .api(second)?
                .statements("limit=10")
                .await?
                .statements;
            Ok(all
                .into_iter()
                .find(|it| it.code == code && it.state.has_ended()))
        },
    )
    .await?;
    ensure!(statement.state == State::Succeeded, "{statement:?}");

    let mut elsewhere = Client {
        session: client.session.clone(),
        ..Client::at(&cluster, second).await?
    };
    let rows = elsewhere.rows_of(operation).await?;
    ensure!(rows == 3, "{rows} rows");
    Ok(())
}

/// Clients reattach when a wait is too long for one call.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_reattaches_while_its_query_is_queued_gets_its_rows() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).nodes(1).set("libra.scheduler.slots", 1);
    let cluster = cluster.start().await?;
    let busy = sql("delay_ms=3000");
    cluster.api(1)?.submit("default", &busy).await?;
    let mut client = Client::at(&cluster, 1).await?;
    let operation = Uuid::new_v4().to_string();
    let request = client.execute(&operation, &sql("rows=3").code);
    let waited = timeout(Duration::from_secs(1), client.rpc.execute_plan(request)).await;
    ensure!(waited.is_err(), "the query did not wait: {waited:?}");
    let rows = client.rows_of(operation).await?;
    ensure!(rows == 3, "{rows} rows");
    Ok(())
}
