//! Creates HTTP clients.

/// An HTTP client for the server at `url`. For plain HTTP, the client does not load the machine's certificates, because
/// loading fails in a small container without certificates.
pub fn http_client(url: &str) -> reqwest::ClientBuilder {
    let client = reqwest::Client::builder();
    let scheme = url.split(':').next().unwrap_or_default();
    if scheme.eq_ignore_ascii_case("http") {
        client.tls_certs_only([])
    } else {
        client
    }
}
