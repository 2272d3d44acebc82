//! Channels to other nodes.

use std::io;

use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use super::Tls;
use super::connections::Stream;

impl Tls {
    /// A channel to another node. Both sides prove with their certificates that they are nodes of this cluster.
    pub(crate) fn channel(&self, endpoint: &Endpoint) -> Channel {
        let tls = self.clone();
        endpoint.connect_with_connector_lazy(service_fn(move |uri: Uri| {
            let tls = tls.clone();
            async move { tls.connect(&uri).await.map(TokioIo::new) }
        }))
    }

    async fn connect(&self, uri: &Uri) -> io::Result<Stream> {
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = uri.port_u16().unwrap_or_default();
        let open = async || {
            let stream = TcpStream::connect((host, port)).await?;
            stream.set_nodelay(true)?;
            Ok::<_, io::Error>(stream)
        };
        let name = ServerName::try_from(host.trim_end_matches('.').to_owned());
        let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let connector = TlsConnector::from(self.current().client.clone());
        match connector.connect(name, open().await?).await {
            Ok(stream) => Ok(Either::Right(Box::new(stream))),
            // The other node may not have TLS yet.
            Err(error) if self.is_optional => {
                tracing::debug!(%error, host, "a node is called without TLS");
                Ok(Either::Left(open().await?))
            }
            Err(error) => Err(error),
        }
    }
}
