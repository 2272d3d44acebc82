//! Certificates of a cluster, as `libra admin certificates create` makes them.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Identity};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tempfile::TempDir;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint};

use super::api::http_client_builder;
use super::command::libra;

/// A directory of certificates.
#[derive(Debug)]
pub struct Certificates(TempDir);

impl Certificates {
    /// Creates certificates for nodes 1 to 3 of the cluster `libra`, and for these users.
    ///
    /// # Errors
    /// If they cannot be made.
    pub async fn new(users: &[&str]) -> Result<Self> {
        let made = Self(tempfile::tempdir()?);
        let users: Vec<_> = users.iter().flat_map(|user| ["--user", user]).collect();
        made.create(&users).await?;
        Ok(made)
    }

    /// Creates new certificates for the nodes. `more` holds further arguments of the command.
    ///
    /// # Errors
    /// If they cannot be made.
    pub async fn create(&self, more: &[&str]) -> Result<()> {
        let dir = self.0.path().display().to_string();
        let nodes = ["1=127.0.0.1", "2=127.0.0.1", "3=127.0.0.1"];
        let mut words = vec!["admin", "certificates", "create", "--dir", &dir];
        words.extend(nodes.iter().flat_map(|node| ["--node", node]));
        words.extend(more);
        libra(&words).await?.expect(0)?;
        Ok(())
    }

    /// One of the files, by its name without `.pem`.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(format!("{name}.pem"))
    }

    /// Environment variables of a node.
    #[must_use]
    pub fn of_node(&self, id: u64) -> [(&'static str, String); 3] {
        let file = |name: &str| self.file(name).display().to_string();
        [
            ("LIBRA_TLS_CERTIFICATE", file(&format!("node-{id}"))),
            ("LIBRA_TLS_KEY", file(&format!("node-{id}-key"))),
            ("LIBRA_TLS_NODE_CA", file("node-ca")),
        ]
    }

    /// An HTTP client that trusts the nodes, and presents the certificate of `holder` if there is
    /// one.
    ///
    /// # Errors
    /// If there is no such certificate.
    pub fn client(&self, holder: Option<&str>) -> Result<reqwest::Client> {
        let trusted = Certificate::from_pem_bundle(&fs::read(self.file("node-ca"))?)?;
        let mut builder = http_client_builder().tls_certs_only(trusted);
        if let Some(holder) = holder {
            builder = builder.identity(Identity::from_pem(&self.identity(holder)?.concat())?);
        }
        Ok(builder.build()?)
    }

    /// Whether a node presents the current content of its certificate file to new connections.
    ///
    /// # Errors
    /// If the node does not answer, or the file cannot be read.
    pub async fn is_certificate_current(&self, node: u64, address: &str) -> Result<bool> {
        let trusted = Certificate::from_pem_bundle(&fs::read(self.file("node-ca"))?)?;
        let client = http_client_builder().tls_certs_only(trusted).tls_info(true);
        let url = format!("{address}/actuator/health/liveness");
        let response = client.build()?.get(url).send().await?;
        let shown = response.extensions().get::<TlsInfo>();
        let in_file = CertificateDer::from_pem_file(self.file(&format!("node-{node}")))?;
        Ok(shown.and_then(TlsInfo::peer_certificate) == Some(in_file.as_ref()))
    }

    /// A channel to a node's gRPC port.
    ///
    /// # Errors
    /// If there is no such certificate. If the node refuses it, the first call fails.
    pub fn channel(&self, port: u16, holder: Option<&str>) -> Result<Channel> {
        let trusted = tonic::transport::Certificate::from_pem(fs::read(self.file("node-ca"))?);
        let mut tls = ClientTlsConfig::new().ca_certificate(trusted);
        if let Some(holder) = holder {
            let [certificate, key] = self.identity(holder)?;
            tls = tls.identity(tonic::transport::Identity::from_pem(certificate, key));
        }
        let endpoint = Endpoint::from_shared(format!("https://127.0.0.1:{port}"))?;
        Ok(endpoint.tls_config(tls)?.connect_lazy())
    }

    fn identity(&self, holder: &str) -> Result<[Vec<u8>; 2]> {
        let read = |name: &str| fs::read(self.file(name)).with_context(|| format!("{name}.pem"));
        Ok([read(holder)?, read(&format!("{holder}-key"))?])
    }
}
