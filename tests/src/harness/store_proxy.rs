//! A proxy in front of an object store and Iceberg's catalog. It records requests, and can hold them back.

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
const EXPECT: &[u8] = b"Expect: 100-continue\r\n";
/// Each Spark server sends this to the catalog every 15 s. It is neither recorded nor held: the store would never be idle.
const HEALTH_CHECK: &[u8] = b"GET /v1/namespaces?pageToken= ";
const REQUEST_WITHIN: Duration = Duration::from_secs(180);

type Filter = Box<dyn FnMut(&str) -> bool + Send>;
type Holder = oneshot::Sender<HeldRequest>;

#[derive(Default)]
struct State {
    requests: Vec<String>,
    holds: Vec<(Filter, Holder)>,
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
    discard: oneshot::Sender<()>,
    status: oneshot::Receiver<String>,
}

impl HeldRequest {
    /// Closes its connection. The store never gets the request.
    pub fn discard(self) {
        let _ = self.discard.send(());
    }

    /// Sends it to the store, also if its client has died. Returns the status of the response, such as `200`.
    pub async fn deliver(self) -> Option<String> {
        drop(self.discard);
        self.status.await.ok()
    }
}

impl fmt::Debug for StoreProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url())
    }
}

impl StoreProxy {
    /// Starts one listener for each of two stores, and one for the catalog.
    pub(super) async fn start(store_ports: [u16; 3]) -> Result<Self> {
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
        let held = self.hold_without_time_limit(fits);
        async move {
            let held = timeout(REQUEST_WITHIN, held).await;
            Ok(held.context("the store has not got the expected request")??)
        }
    }

    /// From now on, holds back the first request that fits, unless the receiver is dropped.
    pub fn hold_without_time_limit(
        &self,
        fits: impl FnMut(&str) -> bool + Send + 'static,
    ) -> oneshot::Receiver<HeldRequest> {
        let (sender, held) = oneshot::channel();
        lock(&self.state).holds.push((Box::new(fits), sender));
        held
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn forward(mut client: TcpStream, port: u16, state: Arc<Mutex<State>>) -> io::Result<()> {
    client.set_nodelay(true)?;
    let mut store = connect(port).await?;
    while let Some((mut request, holder)) = forward_until_hold(&mut client, store, &state).await? {
        // Reads the body too, because the client may die as soon as the holder knows of the request.
        if let Some(start) = request.windows(EXPECT.len()).position(|it| it == EXPECT) {
            request.drain(start..start + EXPECT.len());
            client.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await?;
        }
        while !is_complete(&request) {
            if client.read_buf(&mut request).await? == 0 {
                return Ok(());
            }
        }
        let ((discard, discarded), (answered, status)) = (oneshot::channel(), oneshot::channel());
        let _ = holder.send(HeldRequest { discard, status });
        if discarded.await.is_ok() {
            break;
        }
        // A new connection, because the store closes idle ones.
        store = connect(port).await?;
        store.write_all(&request).await?;
        let mut start = *b"HTTP/1.1 200";
        store.read_exact(&mut start).await?;
        let _ = answered.send(String::from_utf8_lossy(&start[9..]).into());
        client.write_all(&start).await?;
    }
    Ok(())
}

async fn connect(port: u16) -> io::Result<TcpStream> {
    let store = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
    store.set_nodelay(true)?;
    Ok(store)
}

/// Returns the first bytes of a request that must be held, or `None` when a side has closed its connection.
async fn forward_until_hold(
    client: &mut TcpStream,
    mut store: TcpStream,
    state: &Mutex<State>,
) -> io::Result<Option<(Vec<u8>, Holder)>> {
    let ((mut from_client, mut to_client), (mut from_store, mut to_store)) =
        (client.split(), store.split());
    let requests = async {
        let mut buffer = vec![0; 1 << 16];
        // Clients wait for each response, so a request always begins with a new read.
        while let length @ 1.. = from_client.read(&mut buffer).await? {
            if let Some(holder) = record(&buffer[..length], state) {
                return Ok(Some((buffer[..length].to_vec(), holder)));
            }
            to_store.write_all(&buffer[..length]).await?;
        }
        Ok(None)
    };
    tokio::select! {
        ended = requests => ended,
        ended = copy(&mut from_store, &mut to_client) => ended.map(|_| None),
    }
}

/// Whether these bytes have the head of a request, and as much body as its `Content-Length` says.
fn is_complete(request: &[u8]) -> bool {
    let text = String::from_utf8_lossy(request).to_ascii_lowercase();
    text.split_once("\r\n\r\n").is_some_and(|(head, _)| {
        let mut lines = head.lines();
        let body = lines.find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
        request.len() >= head.len() + 4 + body.unwrap_or(0_usize)
    })
}

/// Records the request that begins with these bytes, if one does. Returns who wants to hold it.
fn record(bytes: &[u8], state: &Mutex<State>) -> Option<Holder> {
    METHODS.iter().find(|it| bytes.starts_with(it.as_bytes()))?;
    if bytes.starts_with(HEALTH_CHECK) {
        return None;
    }
    let text = String::from_utf8_lossy(bytes);
    let request = text.split_once(" HTTP/")?.0.replace("%2F", "/");
    let mut state = lock(state);
    state.requests.push(request.clone());
    state.holds.retain(|(_, sender)| !sender.is_closed());
    let fitting = state
        .holds
        .iter_mut()
        .position(|(fits, _)| fits(&request))?;
    Some(state.holds.remove(fitting).1)
}
