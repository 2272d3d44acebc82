//! Spark cannot call Libra. So the leader polls each Spark server that runs statements for the requests of its plug-in.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_actors::panic_exit::spawn_task;
use libra_actors::spark::{Client, ClientOptions, SparkError};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use crate::BackgroundService;

/// How long a server is still polled after its last statement, so that most requests are answered at once.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Pause after a failed call. It doubles with each further failure, as with a Spark that has no plug-in.
const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(500);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// Answers one kind of request.
pub(crate) trait Responder: 'static {
    /// The name of the polling task.
    const NAME: &'static str;

    /// Polls the server with this name, and answers its requests until a call fails.
    fn answer_until_failure(
        service: &BackgroundService,
        server: &str,
        client: &Client,
    ) -> impl Future<Output = SparkError> + Send;
}

/// The servers that are polled, by name. Dropping it stops the polling.
#[derive(Default)]
pub(crate) struct PolledServers(BTreeMap<String, Server>);

struct Server {
    _task: AbortOnDropHandle<()>,
    /// When the server last ran statements.
    busy_at: Instant,
}

impl PolledServers {
    /// Begins to poll the busy servers, and stops polling those that have been idle for a long time.
    pub(crate) fn update<R: Responder>(
        &mut self,
        busy: Vec<String>,
        service: &BackgroundService,
        options: ClientOptions,
    ) {
        let now = Instant::now();
        for name in busy {
            let server = self.0.entry(name).or_insert_with_key(|name| Server {
                _task: spawn_task(R::NAME, poll::<R>(service.clone(), name.clone(), options)),
                busy_at: now,
            });
            server.busy_at = now;
        }
        self.0
            .retain(|_, server| now.duration_since(server.busy_at) < KEPT_FOR);
    }
}

/// Answers the requests of one server. Never returns.
async fn poll<R: Responder>(service: BackgroundService, name: String, options: ClientOptions) {
    let mut pause = FIRST_RETRY_PAUSE;
    loop {
        let address = service.options().servers.of_session(&name).ok().flatten();
        if let Some(client) = address.and_then(|address| Client::new(&address, options).ok()) {
            let began = Instant::now();
            let error = R::answer_until_failure(&service, &name, &client).await;
            tracing::debug!(server = name, task = R::NAME, %error, "cannot poll Spark");
            if began.elapsed() > MAX_RETRY_PAUSE {
                pause = FIRST_RETRY_PAUSE;
            }
        }
        sleep(pause).await;
        pause = MAX_RETRY_PAUSE.min(2 * pause);
    }
}
