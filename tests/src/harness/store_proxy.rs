//! A proxy in front of an object store. It records requests, and can hold them back.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io, mem};

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

const METHODS: [&str; 5] = ["GET /", "HEAD /", "PUT /", "POST /", "DELETE /"];
const REQUEST_WITHIN: Duration = Duration::from_secs(180);

type Filter = Box<dyn FnMut(&str) -> bool + Send>;

#[derive(Default)]
struct State {
    requests: Vec<String>,
    holds: Vec<(Filter, oneshot::Sender<HeldRequest>)>,
}

/// The proxy. A request is written as its method and target, such as `PUT /lake/t/_SUCCESS`.
pub struct StoreProxy {
    pub(super) urls: Vec<String>,
    state: Arc<Mutex<State>>,
    _tasks: JoinSet<()>,
}

/// A request that reaches the store only when this value is dropped.
#[derive(Debug)]
pub struct HeldRequest {
    _release: oneshot::Sender<()>,
}

impl fmt::Debug for StoreProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url())
    }
}

impl StoreProxy {
    /// Starts one listener for each of two stores.
    pub(super) async fn start(store_ports: [u16; 2]) -> Result<Self> {
        let (mut urls, mut tasks, state) = (Vec::new(), JoinSet::new(), Arc::default());
        for store_port in store_ports {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
            urls.push(format!("http://{}", listener.local_addr()?));
            let state = Arc::clone(&state);
            tasks.spawn(async move {
                while let Ok((client, _)) = listener.accept().await {
                    tokio::spawn(forward(client, store_port, Arc::clone(&state)));
                }
            });
        }
        Ok(Self {
            urls,
            state,
            _tasks: tasks,
        })
    }

    /// The address for clients of the first store.
    #[must_use]
    pub fn url(&self) -> String {
        self.urls[0].clone()
    }

    /// Returns the requests since the last call.
    pub fn take_requests(&self) -> Vec<String> {
        mem::take(&mut lock(&self.state).requests)
    }

    /// From now on, holds back the first request that fits. The future waits up to three minutes for it.
    pub fn hold<F: FnMut(&str) -> bool + Send + 'static>(
        &self,
        fits: F,
    ) -> impl Future<Output = Result<HeldRequest>> + use<F> {
        let (sender, held) = oneshot::channel();
        lock(&self.state).holds.push((Box::new(fits), sender));
        async move {
            let held = timeout(REQUEST_WITHIN, held).await;
            Ok(held.context("the store has not got the expected request")??)
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn forward(mut client: TcpStream, port: u16, state: Arc<Mutex<State>>) -> io::Result<()> {
    let mut store = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    client.set_nodelay(true)?;
    store.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_store, mut to_store)) =
        (client.split(), store.split());
    let requests = async {
        let mut buffer = vec![0; 1 << 16];
        // Clients wait for each response, so a request always begins with a new read.
        while let length @ 1.. = from_client.read(&mut buffer).await? {
            if let Some(released) = record(&buffer[..length], &state) {
                let _ = released.await;
            }
            to_store.write_all(&buffer[..length]).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = requests => ended,
        ended = copy(&mut from_store, &mut to_client) => ended.map(drop),
    }
}

/// Records the request that begins with these bytes, if one does. Returns what it must wait for.
fn record(bytes: &[u8], state: &Mutex<State>) -> Option<oneshot::Receiver<()>> {
    METHODS.iter().find(|it| bytes.starts_with(it.as_bytes()))?;
    let text = String::from_utf8_lossy(bytes);
    let request = text.split_once(" HTTP/")?.0.replace("%2F", "/");
    let mut state = lock(state);
    state.requests.push(request.clone());
    state.holds.retain(|(_, sender)| !sender.is_closed());
    let fitting = state
        .holds
        .iter_mut()
        .position(|(fits, _)| fits(&request))?;
    let (_release, released) = oneshot::channel();
    let _ = state.holds.remove(fitting).1.send(HeldRequest { _release });
    Some(released)
}
