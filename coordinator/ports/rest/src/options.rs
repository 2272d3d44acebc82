//! Options of the REST server.

use std::time::Duration;

use libra_middleware::HttpServerOptions;

/// Limits and switches of the REST server.
#[derive(Debug, Clone)]
pub struct HttpOptions {
    /// Maximum size of all headers of a request together, in bytes.
    pub header_bytes: usize,
    /// Maximum time until the first byte of the response, including the wait for a statement.
    pub request_deadline: Duration,
    /// A connection is closed when its client has read nothing for this long.
    pub stalled_reader: Duration,
    /// Maximum time that an event stream stays open. The client then reconnects and resumes.
    pub stream_lifetime: Duration,
    /// An event stream without events gets a comment at this interval.
    pub keep_alive_interval: Duration,
    /// Time for open requests to finish when the server shuts down.
    pub shutdown_grace: Duration,
    /// Origins of other web sites that may call the API from a browser (`libra.http.cors-origins`). `*` = all.
    pub cors_origins: Vec<String>,
}

impl Default for HttpOptions {
    fn default() -> Self {
        Self {
            header_bytes: 32 << 10,
            request_deadline: Duration::from_secs(58),
            stalled_reader: Duration::from_secs(300),
            stream_lifetime: Duration::from_secs(6 * 3600),
            keep_alive_interval: Duration::from_secs(15),
            shutdown_grace: Duration::from_secs(10),
            cors_origins: Vec::new(),
        }
    }
}

impl HttpOptions {
    /// The options for the underlying HTTP server.
    pub fn server(&self) -> HttpServerOptions {
        HttpServerOptions {
            header_bytes: self.header_bytes,
            stalled_reader: self.stalled_reader,
            shutdown_grace: self.shutdown_grace,
        }
    }
}
