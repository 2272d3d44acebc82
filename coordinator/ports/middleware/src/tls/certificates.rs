//! The certificates and keys of `libra.tls`, and the check of client certificates.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_config::{Config, Tls};
use libra_proto::types::NodeId;
use libra_service::Claims;
use libra_service::clock::now_ms;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{VerifierBuilderError, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use thiserror::Error;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The log warns when a certificate expires within this time.
const EXPIRY_WARNING_TIME: Duration = Duration::from_secs(14 * 24 * 3_600);

/// Why certificates cannot be used.
#[derive(Debug, Error)]
pub enum CertificateError {
    #[error("libra.tls.{key}: cannot read {}", path.display())]
    Unreadable {
        key: &'static str,
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("libra.tls.{key}: the file has no {what} in PEM form")]
    Malformed {
        key: &'static str,
        what: &'static str,
        source: pem::Error,
    },
    #[error(
        "libra.tls.{key}: the private key is encrypted, which Libra does not support; allowed: an unencrypted key. To \
         decrypt the key, run `openssl pkey -in encrypted.pem -out key.pem`"
    )]
    Encrypted { key: &'static str },
    #[error("libra.tls.{certificate} and libra.tls.{key} do not match")]
    Pair {
        certificate: &'static str,
        key: &'static str,
        source: rustls::Error,
    },
    #[error("libra.tls.{key}")]
    Authority {
        key: &'static str,
        source: VerifierBuilderError,
    },
    #[error(
        "libra.tls.client-ca and libra.tls.node-ca have a CA in common; allowed: separate CAs for clients and nodes"
    )]
    SharedAuthority,
    #[error(
        "libra.tls.{key}: other nodes refuse this certificate: {reason}; allowed: an unexpired certificate signed by \
         libra.tls.node-ca, with the common name `{expected}`"
    )]
    NotThisNode {
        key: &'static str,
        reason: String,
        expected: String,
    },
}

/// The contents of the files that the settings `libra.tls` name. The map's key is the name of the setting, without
/// `libra.tls.`.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Files(BTreeMap<&'static str, Vec<u8>>);

impl Files {
    pub(super) fn read(tls: &Tls) -> Result<Self, CertificateError> {
        let paths = [
            ("certificate", &tls.certificate),
            ("key", &tls.key),
            ("client-ca", &tls.client_ca),
            ("node-ca", &tls.node_ca),
            ("node-certificate", &tls.node_certificate),
            ("node-key", &tls.node_key),
        ];
        let set = paths
            .into_iter()
            .filter_map(|(key, path)| Some((key, path.as_ref()?)));
        let read = set.map(|(key, path)| match std::fs::read(path) {
            Ok(bytes) => Ok((key, bytes)),
            Err(source) => Err(CertificateError::Unreadable {
                key,
                path: path.clone(),
                source,
            }),
        });
        read.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the certificates in the file that the setting `key` names. Empty if there is no such setting.
    fn certificates(
        &self,
        key: &'static str,
    ) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
        let Some(text) = self.0.get(key) else {
            return Ok(Vec::new());
        };
        let malformed = |source| CertificateError::Malformed {
            key,
            what: "certificate",
            source,
        };
        let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
        match read {
            Ok(certificates) if certificates.is_empty() => Err(malformed(pem::Error::NoItemsFound)),
            other => other.map_err(malformed),
        }
    }

    fn identity(
        &self,
        certificate: &'static str,
        key: &'static str,
    ) -> Result<Identity, CertificateError> {
        let text = self.0.get(key).map_or(&[][..], Vec::as_slice);
        if is_encrypted(text) {
            return Err(CertificateError::Encrypted { key });
        }
        let read = PrivateKeyDer::from_pem_slice(text);
        Ok(Identity {
            settings: (certificate, key),
            chain: self.certificates(certificate)?,
            key: read.map_err(|source| CertificateError::Malformed {
                key,
                what: "private key",
                source,
            })?,
        })
    }
}

/// Whether a PEM key needs a password. Newer files mark an encrypted key with a label, older files with a header.
fn is_encrypted(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(text);
    [
        "-----BEGIN ENCRYPTED PRIVATE KEY-----",
        "Proc-Type: 4,ENCRYPTED",
    ]
    .iter()
    .any(|mark| text.contains(mark))
}

/// A certificate of this node, the chain up to its CA, and the private key.
struct Identity {
    /// The names of the settings for the certificate file and for the key file.
    settings: (&'static str, &'static str),
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

impl Identity {
    fn pair_error(&self, source: rustls::Error) -> CertificateError {
        let (certificate, key) = self.settings;
        CertificateError::Pair {
            certificate,
            key,
            source,
        }
    }

    fn server(
        &self,
        trusted: Option<Arc<dyn ClientCertVerifier>>,
        protocols: &[&[u8]],
    ) -> Result<Arc<ServerConfig>, CertificateError> {
        #[expect(deprecated, reason = "the process has a default provider")]
        let builder = ServerConfig::builder();
        let builder = match trusted {
            Some(trusted) => builder.with_client_cert_verifier(trusted),
            None => builder.with_no_client_auth(),
        };
        let made = builder.with_single_cert(self.chain.clone(), self.key.clone_key());
        let mut config = made.map_err(|source| self.pair_error(source))?;
        config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
        Ok(Arc::new(config))
    }

    fn client(&self, trusted: RootCertStore) -> Result<Arc<ClientConfig>, CertificateError> {
        #[expect(deprecated, reason = "the process has a default provider")]
        let builder = ClientConfig::builder().with_root_certificates(trusted);
        let made = builder.with_client_auth_cert(self.chain.clone(), self.key.clone_key());
        let mut config = made.map_err(|source| self.pair_error(source))?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }
}

/// The node or user that a client certificate identifies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Holder {
    Node(NodeId),
    User(Claims),
}

/// The certificates that this node uses, and the CAs that it trusts.
#[derive(Debug)]
pub(super) struct Certificates {
    files: Files,
    cluster: String,
    /// Accepts certificates of `client-ca`. `None` without that setting.
    user_verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// Accepts certificates of `node-ca`. `None` without that setting.
    node_verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// TLS configuration for connections to REST and to the operators' port.
    pub(super) public: Arc<ServerConfig>,
    /// TLS configuration for connections to the port that other nodes call.
    pub(super) internal: Arc<ServerConfig>,
    /// TLS configuration for this node's calls to other nodes.
    pub(super) client: Arc<ClientConfig>,
    /// Why other nodes refuse this node's certificate when they call this node. `None` if they accept the certificate.
    refused_because: Option<String>,
    /// The earliest expiry time among the node's own certificates, in ms since the Unix epoch.
    expires_at_ms: u64,
}

impl std::fmt::Debug for Files {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Prints only the names of the settings, because one of the files is a private key.
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Certificates {
    pub(super) fn new(files: Files, config: &Config) -> Result<Self, CertificateError> {
        let public_identity = files.identity("certificate", "key")?;
        let node_identity = if files.0.contains_key("node-certificate") {
            files.identity("node-certificate", "node-key")?
        } else {
            files.identity("certificate", "key")?
        };
        let user_cas = files.certificates("client-ca")?;
        let node_cas = files.certificates("node-ca")?;
        if user_cas.iter().any(|ca| node_cas.contains(ca)) {
            return Err(CertificateError::SharedAuthority);
        }
        let user_verifier = verifier("client-ca", &user_cas)?;
        let any_verifier = verifier("node-ca", &[user_cas, node_cas.clone()].concat())?;
        let certificates = Self {
            cluster: config.cluster.name.clone(),
            public: public_identity.server(user_verifier.clone(), &[b"h2", b"http/1.1"])?,
            internal: node_identity.server(any_verifier, &[b"h2"])?,
            client: node_identity.client(roots(&node_cas))?,
            user_verifier,
            node_verifier: verifier("node-ca", &node_cas)?,
            refused_because: refused_as_server(&node_identity.chain, roots(&node_cas), config),
            expires_at_ms: expiry_of(&public_identity.chain).min(expiry_of(&node_identity.chain)),
            files,
        };
        let this_node = Some(Holder::Node(config.node.id));
        if certificates.node_verifier.is_some()
            && certificates.holder(&node_identity.chain) != this_node
        {
            return Err(CertificateError::NotThisNode {
                key: node_identity.settings.0,
                reason: certificates.refused_as_client(&node_identity.chain),
                expected: common_name(config.node.id, &config.cluster.name),
            });
        }
        Ok(certificates)
    }

    /// Describes why other nodes refuse calls from a node with the certificate `chain`.
    fn refused_as_client(&self, chain: &[CertificateDer<'_>]) -> String {
        let verified = self.node_verifier.as_ref().zip(chain.split_first());
        let verified =
            verified.map(|(by, (own, others))| by.verify_client_cert(own, others, UnixTime::now()));
        match verified {
            Some(Err(error)) => cause(&error),
            Some(Ok(_)) | None => "it has another common name".to_owned(),
        }
    }

    /// Whether these certificates were read from files with the same contents as `files`.
    pub(super) fn come_from(&self, files: &Files) -> bool {
        self.files == *files
    }

    /// The holder of a certificate chain, which begins with the holder's own certificate. `None` if no trusted CA
    /// has issued it.
    pub(super) fn holder(&self, chain: &[CertificateDer<'_>]) -> Option<Holder> {
        let (own, others) = chain.split_first()?;
        let is_accepted = |by: &Option<Arc<dyn ClientCertVerifier>>| {
            let verify = |by: &Arc<dyn ClientCertVerifier>| {
                by.verify_client_cert(own, others, UnixTime::now())
            };
            by.as_ref().is_some_and(|by| verify(by).is_ok())
        };
        let (_, certificate) = X509Certificate::from_der(own).ok()?;
        let subject = certificate.subject();
        let name = subject.iter_common_name().next()?.as_str().ok()?;
        if is_accepted(&self.node_verifier) {
            let id = name.strip_prefix("node-")?.strip_suffix(&self.cluster)?;
            return Some(Holder::Node(NodeId(id.strip_suffix('.')?.parse().ok()?)));
        }
        let groups = subject
            .iter_organization()
            .filter_map(|group| group.as_str().ok());
        is_accepted(&self.user_verifier).then(|| {
            Holder::User(Claims {
                user: name.to_owned(),
                groups: groups.map(str::to_owned).collect(),
                expires_at_ms: expiry_of(chain),
            })
        })
    }

    /// Logs problems of the node's certificate: other nodes refuse it, or it expires soon.
    pub(super) fn warn(&self) {
        if let Some(reason) = &self.refused_because {
            tracing::error!(
                "other nodes cannot connect to this node, because they refuse its certificate: {reason}"
            );
        }
        let left_ms = self.expires_at_ms.saturating_sub(now_ms());
        let left = Duration::from_millis(left_ms);
        if left < EXPIRY_WARNING_TIME {
            let hours = left.as_secs() / 3_600;
            tracing::warn!("the certificate of this node expires in {hours} hours");
        }
    }
}

/// Why other nodes refuse this node's certificate when they call this node. `None` if they accept the certificate, or
/// if the address of this node is not configured.
fn refused_as_server(
    chain: &[CertificateDer<'_>],
    trusted: RootCertStore,
    config: &Config,
) -> Option<String> {
    let address = config.cluster.peers.get(&config.node.id)?;
    let host = address.host().trim_end_matches('.').to_owned();
    let name = ServerName::try_from(host).ok()?;
    #[expect(deprecated, reason = "the process has a default provider")]
    let verifier = WebPkiServerVerifier::builder(Arc::new(trusted))
        .build()
        .ok()?;
    let (own, others) = chain.split_first()?;
    let verified = verifier.verify_server_cert(own, others, &name, &[], UnixTime::now());
    verified.err().map(|error| cause(&error))
}

/// Describes why a certificate was refused.
fn cause(error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer) => {
            "it is not signed by a CA in libra.tls.node-ca".to_owned()
        }
        rustls::Error::InvalidCertificate(error) => error.to_string(),
        other => other.to_string(),
    }
}

/// The common name that a node's certificate must have.
fn common_name(node: NodeId, cluster: &str) -> String {
    format!("node-{node}.{cluster}")
}

/// When the first certificate of a chain expires, in ms since the Unix epoch. 0 if it cannot be read.
fn expiry_of(chain: &[CertificateDer<'_>]) -> u64 {
    let read = chain
        .first()
        .and_then(|own| X509Certificate::from_der(own).ok());
    let ends = read.map_or(0, |(_, own)| own.validity().not_after.timestamp());
    u64::try_from(ends).unwrap_or(0) * 1_000
}

fn roots(authorities: &[CertificateDer<'static>]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().cloned());
    roots
}

/// Returns a verifier that accepts client certificates of these CAs, and clients without a certificate. `None` if
/// there are no CAs.
fn verifier(
    key: &'static str,
    authorities: &[CertificateDer<'static>],
) -> Result<Option<Arc<dyn ClientCertVerifier>>, CertificateError> {
    if authorities.is_empty() {
        return Ok(None);
    }
    #[expect(deprecated, reason = "the process has a default provider")]
    let builder = WebPkiClientVerifier::builder(Arc::new(roots(authorities)));
    let built = builder.allow_unauthenticated().build();
    built
        .map(Some)
        .map_err(|source| CertificateError::Authority { key, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encrypted_private_key_is_reported_as_encrypted() {
        for text in [
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nMIIF\n-----END ENCRYPTED PRIVATE KEY-----\n",
            "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nMIIF\n",
        ] {
            let files = Files(BTreeMap::from([("key", text.as_bytes().to_vec())]));
            let refused = files.identity("certificate", "key").err();
            assert!(matches!(
                refused,
                Some(CertificateError::Encrypted { key: "key" })
            ));
        }
    }
}
