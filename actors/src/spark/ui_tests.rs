use tokio::net::TcpListener;

use super::*;

/// The address of a driver whose UI answers once.
async fn driver(answer: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let (mut connection, _) = listener.accept().await.unwrap();
        let mut request = [0; 256];
        let read = connection.read(&mut request).await.unwrap();
        let wanted = b"GET /api/v1/applications/app-1 HTTP/1.0\r\n";
        assert!(request[..read].starts_with(wanted));
        connection.write_all(answer).await.unwrap();
    });
    address
}

#[tokio::test]
async fn the_ui_url_is_returned_only_if_the_ui_knows_the_application() {
    const LIMIT: Duration = Duration::from_secs(10);
    let there = driver(b"HTTP/1.1 200 OK\r\n\r\n{}").await;
    let url = find(&there, "app-1", LIMIT).await;
    assert_eq!(url, Some(format!("http://{there}")));
    for answer in [b"HTTP/1.1 404 Not Found\r\n\r\n".as_slice(), b""] {
        let other = driver(answer).await;
        assert_eq!(find(&other, "app-1", LIMIT).await, None);
    }
    assert_eq!(find(&there, "app 1", LIMIT).await, None);
    assert_eq!(find(&there, "", LIMIT).await, None);
}

#[tokio::test]
async fn a_ui_is_asked_only_once_for_each_application() {
    const LIMIT: Duration = Duration::from_secs(10);
    let (known, there) = (
        KnownUis::default(),
        driver(b"HTTP/1.1 200 OK\r\n\r\n{}").await,
    );
    for _ in 0..2 {
        let url = known.find(&there, "app-1", LIMIT).await;
        assert_eq!(url, Some(format!("http://{there}")));
    }
    assert_eq!(known.find(&there, "app-2", LIMIT).await, None);
}

#[test]
fn a_ui_address_requires_an_enabled_ui_a_host_and_a_valid_port() {
    for (enabled, host, port, expected) in [
        ("true", "h", "4040", Some("h:4040")),
        ("true", "[::1]", "4040", Some("[::1]:4040")),
        ("false", "h", "4040", None),
        ("true", "h", "0", None),
        ("true", "h", "many", None),
    ] {
        let settings = [(ENABLED, enabled), (HOST, host), (PORT, port)]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .into();
        let place = authority(&settings);
        assert_eq!(place.as_deref(), expected, "{enabled} {host} {port}");
    }
    assert_eq!(authority(&BTreeMap::new()), None);
}
