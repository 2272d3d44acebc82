//! Opens channels to other nodes.
//!
//! **Invariant:** creating a channel opens no connection. The channel connects at its first use, and again after a
//! failure.

use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;
use tonic::transport::{Channel, Endpoint};

/// An address that is not of the form `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{address}` is not an address of the form host:port")]
pub struct InvalidAddress {
    pub address: String,
}

/// A function that creates a channel to an endpoint, over TCP or another network. The endpoint contains the address
/// and the options of the connection.
pub type Dial = Arc<dyn Fn(&Endpoint) -> Channel + Send + Sync>;

/// Creates an endpoint for `host:port` with the options that the registry needs: messages are sent without delay, and
/// pings notice a silent peer soon after `timeout`, even on an idle connection.
pub fn endpoint(address: &str, timeout: Duration) -> Result<Endpoint, InvalidAddress> {
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|_source| InvalidAddress {
            address: address.to_owned(),
        })?;
    Ok(endpoint
        .connect_timeout(timeout)
        .tcp_nodelay(true)
        .tcp_keepalive(None)
        .http2_keep_alive_interval(timeout / 2)
        .keep_alive_timeout(timeout / 2)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES))
}

const WINDOW_BYTES: u32 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_malformed_address_is_rejected() {
        let timeout = Duration::from_secs(1);
        assert!(endpoint("127.0.0.1:1", timeout).is_ok());
        for address in ["", "a b", "host:port:port"] {
            let error = endpoint(address, timeout).unwrap_err();
            assert_eq!(error.address, address);
        }
    }
}
