//! Selects free ports on 127.0.0.1.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::ops::Range;
use std::time::Duration;

use crate::say;

/// Below the ephemeral ports. An outgoing connection could take one of those before a server listens on it.
const SPARE_PORTS: Range<u16> = 16_000..20_000;

/// The ports that are selected so far. If another program takes a port before it is used, the program that needs the
/// port reports an error.
#[derive(Debug, Default)]
pub(crate) struct Ports {
    selected: BTreeSet<u16>,
}

impl Ports {
    /// Selects the port `wanted`. If that port is taken, selects another port and tells the user. `wanted` = 0 selects
    /// any free port. `what` is the purpose of the port.
    pub(crate) fn take(&mut self, wanted: u16, what: &str) -> u16 {
        if wanted != 0 && self.take_exactly(wanted) {
            return wanted;
        }
        let port = self.any().unwrap_or(wanted);
        if wanted != 0 {
            say(&format!(
                "port {wanted} is taken: {what} uses {port} instead"
            ));
        }
        port
    }

    /// Selects this port and no other. Returns false if it is taken.
    pub(crate) fn take_exactly(&mut self, port: u16) -> bool {
        !self.selected.contains(&port)
            && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
            && self.selected.insert(port)
    }

    fn any(&mut self) -> Option<u16> {
        // The random start keeps apart two programs that start at the same time.
        let count = SPARE_PORTS.len();
        let start = RandomState::new().hash_one(()) as usize % count;
        let mut candidates = SPARE_PORTS.cycle().skip(start).take(count);
        candidates.find(|port| self.take_exactly(*port))
    }
}

/// Sends a GET request to an HTTP server on this machine. Returns the whole response, with its headers.
pub(crate) fn get(address: &str, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_is_replaced() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let wanted = listener.local_addr().unwrap().port();
        let mut ports = Ports::default();
        let first = ports.take(wanted, "REST");
        assert_ne!(first, wanted);
        assert_ne!(
            ports.take(first, "gRPC"),
            first,
            "no port is selected twice"
        );
        assert!(!ports.take_exactly(wanted));
        drop(listener);
        assert_eq!(ports.take(wanted, "Spark"), wanted);
        assert_ne!(ports.take(0, "Spark's UI"), 0);
    }
}
