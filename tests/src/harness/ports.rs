//! Free ports on the loopback interface.
//!
//! **Invariant:** never from the kernel's ephemeral range, where a port that was free a moment ago
//! may become the source of an outgoing connection.
//!
//! A port also looks free before its server has started, and after a test has killed it. So a process locks a block of
//! ports before it uses them. The lock is a UDP socket on the block's first port; the kernel releases it when the
//! process ends.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, Result};
use tokio::net::TcpSocket;

const PORTS: Range<u16> = 20_000..32_000;
const BLOCK_SIZE: u16 = 50;
/// A long scenario releases its oldest blocks, so that it does not use up the range.
const MAX_LOCKS: usize = 60;

/// Chooses a free TCP port of 127.0.0.1 that no parallel test gets.
///
/// # Errors
/// If no port of the range is free.
pub fn free_port() -> Result<u16> {
    free_ports(1)
}

/// Chooses `count` ports in a row, at most 50, as [`free_port`] does. Returns the first.
///
/// # Errors
/// If the range has no such row.
pub fn free_ports(count: u16) -> Result<u16> {
    static ALLOCATOR: Mutex<Option<Allocator>> = Mutex::new(None);
    let mut allocator = ALLOCATOR.lock().unwrap_or_else(PoisonError::into_inner);
    allocator.get_or_insert_default().take(count)
}

/// Binds without `SO_REUSEADDR`, as some servers do. They cannot use a port while connections of an earlier test
/// are in `TIME_WAIT` on it.
fn is_free(port: u16) -> bool {
    TcpSocket::new_v4().is_ok_and(|socket| socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok())
}

#[derive(Default)]
struct Allocator {
    locks: VecDeque<UdpSocket>,
    /// The ports of the newest block that nobody has got yet.
    unused: Range<u16>,
}

impl Allocator {
    fn take(&mut self, count: u16) -> Result<u16> {
        for _ in PORTS {
            if self.unused.len() < usize::from(count) {
                self.lock_block()?;
                continue;
            }
            let first = self.unused.start;
            self.unused.start += count;
            if (first..first + count).all(is_free) {
                return Ok(first);
            }
        }
        anyhow::bail!("no {count} ports in a row are free in {PORTS:?} on 127.0.0.1")
    }

    fn lock_block(&mut self) -> Result<()> {
        let mut blocks: Vec<_> = PORTS.step_by(BLOCK_SIZE.into()).collect();
        // Processes begin at different blocks, because the servers of a test can outlive it for a moment.
        let start = usize::try_from(std::process::id())? % blocks.len();
        blocks.rotate_left(start);
        let (first, lock) = blocks
            .into_iter()
            .find_map(|first| Some((first, UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?)))
            .with_context(|| format!("other tests have locked all ports in {PORTS:?}"))?;
        self.unused = first..first + BLOCK_SIZE;
        self.locks.push_back(lock);
        if self.locks.len() > MAX_LOCKS {
            self.locks.pop_front();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn two_allocators_never_return_the_same_port() {
        let mut tests = [Allocator::default(), Allocator::default()];
        let mut given = BTreeSet::new();
        for _ in 0..BLOCK_SIZE {
            for test in &mut tests {
                let first = test.take(3).unwrap();
                assert!((first..first + 3).all(|port| given.insert(port)), "{first}");
            }
        }
    }

    #[test]
    fn an_allocated_range_contains_no_port_in_use() {
        let mut allocator = Allocator::default();
        let first = allocator.take(3).unwrap();
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, first + 1)).unwrap();
        allocator.unused.start = first;
        let next = allocator.take(3).unwrap();
        assert!(!(next..next + 3).contains(&(first + 1)), "{next}");
    }

    #[test]
    fn a_port_with_a_connection_in_time_wait_is_not_free() {
        let port = free_port().unwrap();
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
        let client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        // The side that closes first keeps the connection.
        drop(server.accept().unwrap());
        drop((client, server));
        assert!(!is_free(port));
    }

    #[test]
    fn the_allocator_recycles_ports_when_its_range_is_exhausted() {
        let mut allocator = Allocator::default();
        for _ in 0..=PORTS.len() {
            allocator.take(1).unwrap();
        }
    }
}
