use proptest::prelude::*;

use super::*;

fn parsed(text: &str) -> ServerAddress {
    ServerAddress::parse(text).unwrap()
}

#[test]
fn an_address_is_normalized_to_a_name_and_a_uri() {
    for (text, name, uri) in [
        ("sc://h", "sc://h:15002", "http://h:15002"),
        ("sc://h/", "sc://h:15002", "http://h:15002"),
        (
            "sc://Spark_1.Example:7/;",
            "sc://spark_1.example:7",
            "http://spark_1.example:7",
        ),
        ("sc://[::1]", "sc://[::1]:15002", "http://[::1]:15002"),
        (
            "sc://[2001:DB8::7]:80/;use_ssl=TRUE",
            "sc://[2001:db8::7]:80",
            "https://[2001:db8::7]:80",
        ),
        ("sc://h:1/;token=t", "sc://h:1", "http://h:1"),
        ("sc://h:1/;token=t;use_ssl=true", "sc://h:1", "https://h:1"),
        ("sc://h:443/;token=t", "sc://h:443", "https://h:443"),
        (
            "sc://h:443/;token=t;use_ssl=false",
            "sc://h:443",
            "http://h:443",
        ),
        (
            "sc://127.0.0.1:1/;token=t;use_ssl=false",
            "sc://127.0.0.1:1",
            "http://127.0.0.1:1",
        ),
    ] {
        let address = parsed(text);
        assert_eq!(
            (address.name(), address.uri().as_str()),
            (name, uri),
            "{text}"
        );
    }
}

#[test]
fn unknown_address_parameters_become_headers() {
    let address = parsed(
        "sc://h/;user_id=ann%20b;user_agent=me/1;X-Team=a%3Bb;token=s%3Dt;grpc_max_message_size=1048576",
    );
    assert_eq!(address.user_id(), "ann b");
    assert_eq!(address.user_agent(), "me/1");
    assert_eq!(address.max_message_bytes(), Some(1_048_576));
    let headers: Vec<_> = address
        .headers()
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_str().unwrap()))
        .collect();
    assert_eq!(
        headers,
        [("authorization", "Bearer s=t"), ("x-team", "a;b")]
    );
    assert_eq!(parsed("sc://h").user_id(), "libra");
}

#[test]
fn an_invalid_address_is_reported_without_its_secrets() {
    for (text, field, value) in [
        ("", "form", ""),
        ("http://h:1", "form", "http://h:1"),
        ("sc:/h/;token=hush", "form", "sc:/h"),
        ("sc://", "host", ""),
        ("sc://:15002", "host", ":15002"),
        ("sc://a b", "host", "a b"),
        ("sc://::1", "host", "::1"),
        ("sc://[::1", "host", "[::1"),
        ("sc://[nope]:1", "host", "nope"),
        ("sc://me:hush@h:1", "host", "…"),
        ("sc://h:1;token=hush", "host", "…"),
        ("sc://h:0", "port", "0"),
        ("sc://h:+1", "port", "+1"),
        ("sc://h:65536", "port", "65536"),
        ("sc://h:", "port", ""),
        ("sc://h/p;token=hush", "path", "p"),
        ("sc://h/;hush", "parameter", "…"),
        ("sc://h/;=hush", "parameter", "…"),
        ("sc://h/;token=", "token", ""),
        ("sc://h/;token=hush%0A", "token", "…"),
        ("sc://h/;token=hush;token=hush", "token", "…"),
        ("sc://h/;use_ssl=yes", "use_ssl", "yes"),
        ("sc://h/;user_agent=%00", "user_agent", "\0"),
        ("sc://h/;session_id=1", "session_id", "1"),
        (
            "sc://h/;grpc_max_message_size=4",
            "grpc_max_message_size",
            "4",
        ),
        ("sc://h/;grpc-timeout=hush", "grpc-timeout", "…"),
        ("sc://h/;a b=hush", "a b", "…"),
        ("sc://h/;x-key-bin=hush", "x-key-bin", "…"),
        ("sc://h/;x=%FFhush", "x", "…"),
    ] {
        let error = ServerAddress::parse(text).unwrap_err();
        assert_eq!(
            (error.field.as_str(), error.value.as_str()),
            (field, value),
            "{text}"
        );
        assert!(
            !format!("{error} {error:?}").contains("hush"),
            "{text}: {error}"
        );
        assert!(!error.allowed.is_empty());
    }
}

#[test]
fn the_debug_output_of_an_address_hides_secrets() {
    let address = parsed("sc://h/;token=hush;x-api-key=hush");
    let shown = format!("{address:?} {address}");
    assert!(!shown.contains("hush"), "{shown}");
    assert!(shown.contains("x-api-key"), "{shown}");
}

proptest! {
    #[test]
    fn normalizing_an_address_twice_gives_the_same_name(text in "(sc://)?[ -~é]{0,40}") {
        if let Ok(address) = ServerAddress::parse(&text) {
            let again = parsed(address.name());
            prop_assert_eq!(again.name(), address.name());
        }
    }

    #[test]
    fn arbitrary_parameters_do_not_panic_the_parser(text in "[ -~é]{0,40}") {
        let _ = ServerAddress::parse(&format!("sc://h/;{text}"));
    }
}
