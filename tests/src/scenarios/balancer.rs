//! One address for all nodes, like a load balancer for TCP. It tells when a certain call passes, and can lose its answer.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinSet;

/// A call that the scenario waits for.
struct Wanted {
    text: &'static str,
    loses_answer: bool,
    passed: oneshot::Sender<u64>,
}

#[derive(Default)]
pub struct Balancer {
    /// The port of each node, in the order of their ids from 1.
    ports: Vec<u16>,
    /// The node that new connections go to.
    target: AtomicU64,
    /// The number of HTTP responses that had begun when their node died.
    pub(super) cut_answers: AtomicUsize,
    wanted: Mutex<Option<Wanted>>,
    /// Gets the id of the next node that begins an event stream.
    pub(super) first_event: Mutex<Option<oneshot::Sender<u64>>>,
}

impl Balancer {
    /// Listens on the returned address until the runtime ends.
    pub async fn start(ports: Vec<u16>) -> Result<(Arc<Self>, SocketAddr)> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?;
        let balancer = Arc::new(Self {
            ports,
            target: AtomicU64::new(1),
            ..Self::default()
        });
        tokio::spawn(Arc::clone(&balancer).serve(listener));
        Ok((balancer, address))
    }

    /// Sends new connections to the node after this one.
    pub fn avoid(&self, id: u64) {
        self.target
            .store(id % self.ports.len() as u64 + 1, Ordering::Relaxed);
    }

    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        while let Ok((mut client, _)) = listener.accept().await {
            let balancer = Arc::clone(&self);
            connections.spawn(async move {
                let mut unsent = 0;
                let _ = balancer.forward(&mut client, &mut unsent).await;
                balancer
                    .cut_answers
                    .fetch_add(usize::from(unsent > 0), Ordering::Relaxed);
                // JDBC repeats a call after an orderly close, but not after a reset.
                client.shutdown().await?;
                tokio::io::copy(&mut client, &mut tokio::io::sink()).await
            });
        }
    }

    /// Waits for a call over HTTP that contains `text`. Returns the id of its node.
    pub async fn until_call(&self, text: &'static str, loses_answer: bool) -> Result<u64> {
        let (passed, id) = oneshot::channel();
        *self.wanted.lock().await = Some(Wanted {
            text,
            loses_answer,
            passed,
        });
        Ok(id.await?)
    }

    async fn forward(&self, client: &mut TcpStream, unsent: &mut usize) -> Result<()> {
        let id = self.target.load(Ordering::Relaxed);
        let mut node = TcpStream::connect(("127.0.0.1", self.ports[id as usize - 1])).await?;
        node.set_nodelay(true)?;
        client.set_nodelay(true)?;
        let (mut call, mut answer) = (vec![0; 1 << 16], vec![0; 1 << 16]);
        let (mut is_http, mut loses_answer) = (false, false);
        loop {
            tokio::select! {
                read = client.read(&mut call) => {
                    let length @ 1.. = read? else { return Ok(()) };
                    node.write_all(&call[..length]).await?;
                    let text = String::from_utf8_lossy(&call[..length]);
                    is_http |= text.starts_with("POST");
                    if let Some(wanted) = self.wanted.lock().await.take_if(|it| is_http && text.contains(it.text)) {
                        loses_answer = wanted.loses_answer;
                        let _ = wanted.passed.send(id);
                    }
                }
                read = node.read(&mut answer) => {
                    let (length @ 1.., false) = (read?, loses_answer) else { return Ok(()) };
                    *unsent = response_length(&answer[..length]).unwrap_or(*unsent).saturating_sub(length);
                    client.write_all(&answer[..length]).await?;
                    let has_event = || String::from_utf8_lossy(&answer[..length]).contains("\nretry: ");
                    if let Some(passed) = self.first_event.lock().await.take_if(|_| has_event()) {
                        let _ = passed.send(id);
                    }
                }
            }
        }
    }
}

/// The length of the HTTP response that begins with these bytes.
fn response_length(bytes: &[u8]) -> Option<usize> {
    let text = bytes.utf8_chunks().next()?.valid();
    let (head, _) = text.split_once("\r\n\r\n")?;
    let body: usize = head
        .lines()
        .find_map(|it| it.strip_prefix("content-length: "))?
        .parse()
        .ok()?;
    Some(head.len() + 4 + body)
}
