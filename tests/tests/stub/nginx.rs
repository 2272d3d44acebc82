//! Libra behind a real nginx with only `proxy_pass` configured: events arrive at once, long polls end before
//! nginx's timeout, and idle connections can be reused.
//!
//! Needs nginx: on the path, or named by `LIBRA_TEST_NGINX`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Api, GroupProcess, Libra, Statement, free_port, until};
use libra_tests::scene::{TIME_LIMIT, sql, stub};
use reqwest::Method;
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Response timeout in HAProxy's usual configuration. The default of nginx is 60 s.
const SHORTEST_PROXY_TIMEOUT: Duration = Duration::from_secs(50);

/// Time for which load balancers usually keep an idle connection.
const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(50);

struct Nginx {
    api: Api,
    _process: GroupProcess,
    _dir: TempDir,
}

fn nginx_binary() -> Result<PathBuf> {
    if let Some(given) = std::env::var_os("LIBRA_TEST_NGINX") {
        return Ok(given.into());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let places = std::env::split_paths(&path).chain([PathBuf::from("/usr/sbin")]);
    places
        .map(|place| place.join("nginx"))
        .find(|binary| binary.is_file())
        .context("nginx is missing: install it, or name it in LIBRA_TEST_NGINX")
}

fn configuration(port: u16, upstream: &str, dir: &Path) -> String {
    let dir = dir.display();
    format!(
        "daemon off; master_process off; pid {dir}/pid; error_log stderr;
        events {{}}
        http {{
            access_log off;
            client_body_temp_path {dir}/body; proxy_temp_path {dir}/proxy;
            fastcgi_temp_path {dir}/fastcgi; uwsgi_temp_path {dir}/uwsgi; scgi_temp_path {dir}/scgi;
            server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass {upstream}; }} }}
        }}"
    )
}

async fn start_nginx(libra: &Libra) -> Result<Nginx> {
    let dir = tempfile::tempdir()?;
    let port = free_port()?;
    let file = dir.path().join("nginx.conf");
    std::fs::write(&file, configuration(port, libra.api.base(), dir.path()))?;
    let mut command = Command::new(nginx_binary()?);
    command.arg("-p").arg(dir.path()).arg("-c").arg(&file);
    let process = GroupProcess::start("nginx", command, &dir.path().join("nginx.log"))?;
    let api = Api::new(&format!("http://127.0.0.1:{port}"))?;
    until("nginx to pass requests on", TIME_LIMIT, || async {
        Ok(api.ready().await)
    })
    .await?;
    Ok(Nginx {
        api,
        _process: process,
        _dir: dir,
    })
}

/// Events arrive while the statement runs, not all together at its end.
async fn events_come_as_they_happen(api: &Api) -> Result<()> {
    let running = api.submit("default", &sql("delay_ms=4000")).await?;
    let path = format!("sessions/default/statements/{}/events", running.job_id);
    let begin = Instant::now();
    let mut stream = api.request(Method::GET, &path).send().await?;
    let mut arrivals = Vec::new();
    while let Some(part) = stream.chunk().await? {
        if part.windows(6).any(|bytes| bytes == b"event:") {
            arrivals.push(begin.elapsed());
        }
    }
    let (first, last) = arrivals.first().zip(arrivals.last()).context("no event")?;
    ensure!(*first < Duration::from_secs(2), "the first: {arrivals:?}");
    ensure!(*last - *first > Duration::from_secs(1), "{arrivals:?}");
    ensure!(arrivals.len() >= 4, "{arrivals:?}");
    Ok(())
}

/// A submit with the longest wait returns the running statement before a proxy gives up.
async fn the_longest_wait_is_answered(api: &Api) -> Result<()> {
    let begin = Instant::now();
    let submitted = api.try_submit("default", &sql("hang"), 60).await?;
    let statement: Statement = submitted.json(&[202])?;
    let took = begin.elapsed();
    ensure!(
        took < SHORTEST_PROXY_TIMEOUT && took > Duration::from_secs(40),
        "{took:?}"
    );
    api.cancel("default", &statement.job_id).await?;
    Ok(())
}

async fn the_longest_poll_is_answered(api: &Api) -> Result<()> {
    let running = api.submit("default", &sql("hang")).await?;
    let begin = Instant::now();
    let path = format!("statements/{}?wait=60", running.job_id);
    let statement: Statement = api.get(&path).await?.json(&[200])?;
    ensure!(begin.elapsed() < SHORTEST_PROXY_TIMEOUT);
    api.cancel("default", &statement.job_id).await?;
    Ok(())
}

/// Load balancers reuse connections that were idle.
async fn an_idle_connection_is_used_again(libra: &Api) -> Result<()> {
    let address = libra.base().trim_start_matches("http://");
    let mut stream = TcpStream::connect(address).await?;
    for pause in [IDLE_CONNECTION_TIMEOUT, Duration::ZERO] {
        let request = "GET /actuator/health/liveness HTTP/1.1\r\nhost: libra\r\n\r\n";
        stream.write_all(request.as_bytes()).await?;
        let mut answer = vec![0; 4096];
        let read = stream.read(&mut answer).await?;
        let answer = String::from_utf8_lossy(&answer[..read]).into_owned();
        ensure!(answer.starts_with("HTTP/1.1 200"), "{answer:?}");
        tokio::time::sleep(pause).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn behind_nginx_events_come_at_once_and_no_wait_ends_as_a_504() -> Result<()> {
    let stub = stub().await?;
    stub.configure(json!({"progress_interval_ms": 300})).await?;
    let libra = Libra::on(stub.connection_string())
        .set("libra.http.hosts", "libra")
        .start()
        .await?;
    let nginx = start_nginx(&libra).await?;
    tokio::try_join!(
        events_come_as_they_happen(&nginx.api),
        the_longest_wait_is_answered(&nginx.api),
        the_longest_poll_is_answered(&nginx.api),
        an_idle_connection_is_used_again(&libra.api),
    )?;
    Ok(())
}
