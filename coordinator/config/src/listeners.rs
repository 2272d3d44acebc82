//! Finds the TCP ports on which processes of the current OS user listen, from Linux's `/proc`.

use std::collections::BTreeSet;
use std::fs;

/// Code for the state LISTEN in Linux's tables of TCP sockets.
const LISTEN_STATE: &str = "0A";

/// Returns the TCP ports on which processes of this process's user listen.
pub fn own_ports() -> BTreeSet<u16> {
    let user = rustix::process::geteuid().as_raw().to_string();
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"];
    let tables = tables
        .iter()
        .map(|table| fs::read_to_string(table).unwrap_or_default());
    tables.flat_map(|table| ports_of(&table, &user)).collect()
}

/// Returns the ports on which processes of `user` listen, from the text of a table in `/proc`.
fn ports_of(table: &str, user: &str) -> Vec<u16> {
    let port = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, address, _, state, _, _, _, owner, ..] = fields.as_slice() else {
            return None;
        };
        let (_, port) = address.rsplit_once(':')?;
        let is_own = *state == LISTEN_STATE && *owner == user;
        u16::from_str_radix(port, 16).ok().filter(|_| is_own)
    };
    table.lines().filter_map(port).collect()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn listening_ports_are_filtered_by_uid() {
        let table = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:3A9A 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 1 1 0 1
   1: 0100007F:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 1
   2: 0100007F:1F90 0100007F:0050 01 00000000:00000000 00:00000000 00000000  1000        0 1 1 0 1";
        assert_eq!(ports_of(table, "1000"), [15002]);
        assert_eq!(ports_of(table, "0"), [80]);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        assert!(own_ports().contains(&port));
    }
}
