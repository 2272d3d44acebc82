//! What a stranger can make the Thrift port keep in memory.

use anyhow::{Result, ensure};
use libra_tests::scene::TIME_LIMIT;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::support::one_node;

#[tokio::test]
async fn each_transport_refuses_a_large_request_before_the_login() -> Result<()> {
    let (_stub, node) = one_node(&[("libra.security.authentication", "token")]).await?;
    // Each request announces 2 MiB, which a user may send. The refusal must come after a quarter of it.
    let requests: [(&[u8], &str); 4] = [
        (
            b"\x01\0\0\0\x05PLAIN\x05\0\x20\0\0",
            "more than 65536 bytes",
        ),
        (
            b"\x80\x01\0\x01\0\0\0\x0bOpenSession\0\0\0\0\x0b\0\x01\0\x20\0\0",
            "more than 65536 bytes",
        ),
        (
            b"POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 2097152\r\n\r\n",
            " 401 ",
        ),
        (b"POST / HTTP/1.1\r\nlong: ", " 431 "),
    ];
    for (beginning, refusal) in requests {
        let mut connection = TcpStream::connect(("127.0.0.1", node.thrift())).await?;
        let (mut reader, mut writer) = connection.split();
        let (request, mut answer) = ([beginning, &vec![b'a'; 512 << 10]].concat(), Vec::new());
        // Both can fail, because the node closes the connection.
        let _ = timeout(TIME_LIMIT, async {
            tokio::join!(writer.write_all(&request), reader.read_to_end(&mut answer))
        })
        .await?;
        let answer = answer.escape_ascii().to_string();
        ensure!(answer.contains(refusal), "{refusal}: {answer}");
    }
    Ok(())
}
