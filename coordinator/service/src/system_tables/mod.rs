//! The tables of `libra.system`: serves their rows to the plug-in in Spark, while this node is the leader.
//!
//! The plug-in's file `columns.txt` defines the columns. Each table gets its rows from the use case behind the same list
//! of the REST API, with the reading statement's user as the caller.
//!
//! **Invariant (I37):** a row passes the checks of that use case before any condition of the query sees it.

mod daily_usage;
mod page;
mod pools;
mod reader;
mod sessions;
mod statements;

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::FutureExt as _;
use futures::stream::{self, FuturesUnordered, StreamExt as _};
use libra_actors::LeaderRounds;
use libra_actors::ports::RegistryPort as _;
use libra_actors::spark::{Client, ClientOptions, RowsAnswer, RowsRequest, SparkError};

use self::page::Page;
use crate::polling::{PolledServers, Responder};
use crate::{BackgroundService, ErrorCode, RaftRegistry, ServiceError};

/// The longest time until a server that has become busy is polled.
const INTERVAL: Duration = Duration::from_millis(250);
/// Bounds the memory for the pages of one server. Further requests wait in Spark, in their order of arrival.
const MAX_CONCURRENT_PAGES: usize = 2;

/// Answers the requests for rows. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService, options: ClientOptions) {
    let mut servers = PolledServers::default();
    let mut rounds = LeaderRounds::new(registry.leadership(), INTERVAL);
    loop {
        rounds.next_with(&mut servers).await;
        let busy = registry.view(|registry| registry.busy_servers().map(str::to_owned).collect());
        servers.update::<RowsResponder>(busy, &service, options);
    }
}

struct RowsResponder;

impl Responder for RowsResponder {
    const NAME: &'static str = "rows-requests";

    async fn answer_until_failure(
        service: &BackgroundService,
        server: &str,
        client: &Client,
    ) -> SparkError {
        // A stream keeps its call while the other branch runs, so no request is lost.
        let mut requests = stream::repeat(()).then(|()| client.rows_request()).boxed();
        let mut answers = FuturesUnordered::new();
        // The plug-in repeats a request whose answer takes long.
        let mut in_progress = BTreeSet::new();
        loop {
            tokio::select! {
                biased;
                Some(id) = answers.next() => {
                    in_progress.remove(&id);
                }
                Some(polled) = requests.next(), if answers.len() < MAX_CONCURRENT_PAGES => match polled {
                    Err(error) => return error,
                    Ok(Some(request)) if in_progress.insert(request.id.clone()) => {
                        answers.push(answer(service, server, client, request).boxed());
                    }
                    Ok(_) => {}
                },
            }
        }
    }
}

/// Sends the page of a request, and returns the request's id. If the page does not arrive, the plug-in asks again.
async fn answer(
    service: &BackgroundService,
    server: &str,
    client: &Client,
    request: RowsRequest,
) -> String {
    let mut answer = RowsAnswer {
        id: request.id.clone(),
        ..RowsAnswer::default()
    };
    match read_page(service, server, &request).await {
        Ok(Some(page)) => (answer.rows, answer.next) = (page.rows, page.next),
        Ok(None) => return request.id,
        Err(error) if error.code == ErrorCode::NoLeader => return request.id,
        Err(error) => answer.error = error.message,
    }
    if let Err(error) = client.answer_rows(&answer).await {
        tracing::debug!(server, %error, "cannot send the rows of a system table to Spark");
    }
    request.id
}

/// Returns `None` while the request belongs to no running statement.
async fn read_page(
    service: &BackgroundService,
    server: &str,
    request: &RowsRequest,
) -> Result<Option<Page>, ServiceError> {
    let Some(caller) = reader::caller_of(service, server, request).await? else {
        return Ok(None);
    };
    let page = match request.table.as_str() {
        "statements" => statements::read(service, &caller, request).await,
        "sessions" => sessions::read(service, &caller, request).await,
        "pools" => pools::read(service, &caller, request).await,
        "daily_usage" => daily_usage::read(service, &caller, request).await,
        other => Err(page::unknown("table", other)),
    };
    page.map(Some)
}
