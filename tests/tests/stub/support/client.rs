//! Sends requests that are written as one line: `METHOD path`, any headers as `name:value`, and perhaps a JSON object.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, Reply};
use reqwest::RequestBuilder;
use serde_json::Value;

/// An HTTP port, and the credential that is sent to it.
#[derive(Clone)]
pub(crate) struct Client {
    api: Api,
    name: Option<String>,
    secret: Option<String>,
}

impl Client {
    pub(crate) fn new(api: &Api) -> Self {
        Self {
            api: api.clone(),
            name: None,
            secret: None,
        }
    }

    pub(crate) fn with_token(api: &Api, token: &str) -> Self {
        Self {
            secret: Some(token.to_owned()),
            ..Self::new(api)
        }
    }

    pub(crate) fn with_password(api: &Api, name: &str, password: &str) -> Self {
        Self {
            name: Some(name.to_owned()),
            ..Self::with_token(api, password)
        }
    }

    /// The same client, but its connections come from 127.0.0.2.
    pub(crate) fn on_another_host(&self) -> Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .local_address(IpAddr::from([127, 0, 0, 2]));
        Ok(Self {
            api: self.api.with("http", http.build()?),
            ..self.clone()
        })
    }

    pub(crate) fn request(&self, line: &str) -> Result<RequestBuilder> {
        let (head, body) = line.split_at(line.find('{').unwrap_or(line.len()));
        let mut words = head.split(' ');
        let (method, path) = words.next().zip(words.next()).context("no path")?;
        let mut request = self.api.request(method.parse()?, path);
        for (name, value) in words.filter_map(|it| it.split_once(':')) {
            request = request.header(name, value);
        }
        if !body.is_empty() {
            request = request.json(&serde_json::from_str::<Value>(body)?);
        }
        Ok(match (&self.name, &self.secret) {
            (Some(name), password) => request.basic_auth(name, password.as_ref()),
            (None, Some(token)) => request.bearer_auth(token),
            (None, None) => request,
        })
    }

    /// Reads only the status, so the body may be an endless stream.
    pub(crate) async fn status(&self, line: &str) -> Result<u16> {
        Ok(self.request(line)?.send().await?.status().as_u16())
    }

    pub(crate) async fn send(&self, line: &str) -> Result<Reply> {
        self.api.send(self.request(line)?).await
    }

    /// The body of the response to a request that must succeed.
    pub(crate) async fn json(&self, line: &str) -> Result<Value> {
        self.send(line).await?.json(&[200, 201, 202])
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Value> {
        self.send(&format!("GET {path}")).await?.json(&[200])
    }

    /// Checks the status of the response, and a part of its body.
    pub(crate) async fn answers(&self, line: &str, status: u16, part: &str) -> Result<()> {
        let reply = self.send(line).await?;
        ensure!(
            reply.status == status && reply.text().contains(part),
            "{line} as {:?}: {reply:?}",
            self.name
        );
        Ok(())
    }

    /// Creates a session, a statement or a batch on Livy's port. Returns its path.
    pub(crate) async fn create(&self, uri: &str, body: &Value) -> Result<String> {
        let reply = self.send(&format!("POST {uri} {body}")).await?;
        let id = reply.json::<Value>(&[201])?["id"].take();
        let path = format!("{}/{id}", uri.split('?').next().unwrap_or(uri));
        ensure!(
            id.is_u64() && reply.header("location") == Some(&path),
            "{reply:?}"
        );
        Ok(path)
    }
}
