//! A proxy for Spark's submission server that loses an answer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

const MAX_REQUEST: usize = 64 << 10;

/// Passes everything on, but closes the connection of the first submission once the master has answered it.
pub(crate) struct ForgetfulServer {
    port: u16,
    forgotten: Arc<AtomicU32>,
}

impl ForgetfulServer {
    /// Starts a proxy for the submission server on this port.
    pub(crate) async fn start(master: u16) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let forgotten = Arc::new(AtomicU32::new(0));
        let lost = Arc::clone(&forgotten);
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // A connection that breaks is part of the test.
                tokio::spawn(serve(client, master, Arc::clone(&lost)));
            }
        });
        Ok(Self { port, forgotten })
    }

    pub(crate) fn port(&self) -> u16 {
        self.port
    }

    /// Number of lost answers.
    pub(crate) fn forgotten(&self) -> u32 {
        self.forgotten.load(Ordering::SeqCst)
    }
}

async fn serve(mut client: TcpStream, master: u16, lost: Arc<AtomicU32>) -> Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", master)).await?;
    let mut begin = vec![0; MAX_REQUEST];
    let length = client.read(&mut begin).await?;
    let begin = begin.get(..length).unwrap_or_default();
    server.write_all(begin).await?;
    let is_submission = String::from_utf8_lossy(begin).contains("/create");
    let order = Ordering::SeqCst;
    if is_submission && lost.compare_exchange(0, 1, order, order).is_ok() {
        let (mut from_client, _) = client.split();
        let (mut from_server, mut to_server) = server.split();
        let mut answer = [0];
        // The client waits for the answer, so only the answer ends this.
        tokio::select! {
            _ = copy(&mut from_client, &mut to_server) => {}
            _ = from_server.read(&mut answer) => {}
        }
        return Ok(());
    }
    copy_bidirectional(&mut client, &mut server).await?;
    Ok(())
}
