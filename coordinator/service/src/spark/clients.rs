//! Connections to Spark for calls that are made once for each statement.

use std::time::Duration;

use libra_actors::spark::{Client, ClientError, ClientOptions, ServerAddress};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Servers come and go, so a client that was not used for this long is dropped at the next call.
const MAX_IDLE: Duration = Duration::from_secs(60);

/// Caches Spark clients, so that calls to one server share a connection.
#[derive(Default)]
pub(crate) struct SharedClients(Mutex<Vec<Entry>>);

struct Entry {
    client: Client,
    options: ClientOptions,
    used_at: Instant,
}

impl SharedClients {
    /// Like [`Client::new`], but calls with equal arguments share one connection.
    pub(crate) fn get(
        &self,
        address: &ServerAddress,
        options: ClientOptions,
    ) -> Result<Client, ClientError> {
        let (mut entries, now) = (self.0.lock(), Instant::now());
        entries.retain(|it| now.duration_since(it.used_at) < MAX_IDLE);
        let known = entries
            .iter_mut()
            .find(|it| it.client.address() == address && it.options == options);
        if let Some(entry) = known {
            entry.used_at = now;
            return Ok(entry.client.clone());
        }
        let client = Client::new(address, options)?;
        entries.push(Entry {
            client: client.clone(),
            options,
            used_at: now,
        });
        Ok(client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_to_one_server_share_a_client_until_it_is_idle() {
        let clients = SharedClients::default();
        let get = |text: &str| {
            let address = ServerAddress::parse(text).unwrap();
            clients.get(&address, ClientOptions::default()).unwrap()
        };
        let first = get("sc://a:1");
        let is_first = |text: &str| std::ptr::eq(first.address(), get(text).address());
        assert!(!is_first("sc://b:1"));
        assert!(is_first("sc://a:1"));
        tokio::time::advance(MAX_IDLE).await;
        assert!(!is_first("sc://a:1"));
    }
}
