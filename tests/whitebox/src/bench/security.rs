//! `libra-bench security`: measures the cost of TLS and tokens, compared with a node without them
//! and with nginx.
//!
//! **Invariant:** all sides run at the same time and are measured in turns, with the same kind of
//! client.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use libra_proto::admin::{CreateTokenRequest, RevokeTokenRequest};
use reqwest::Method;
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderMap, HeaderValue};
use tonic::Request;

use super::report::{Goal, Report};
use super::sides::{ARROW, LIMIT, Through};
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Api, Certificates, GroupProcess, Libra, free_port, until_some};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};

const TOKEN: &str = "a-token-for-this-benchmark-only";
const OPEN: &str = "open";
const SECURED: &str = "TLS and token";
const NGINX: &str = "nginx with TLS";
/// Maximum time added to a request at the median, in ms.
const MAX_ADDED_MS: Goal = Goal::AtMost(0.2);
/// Minimum download rate compared with nginx.
const MIN_DOWNLOAD_RATIO: Goal = Goal::AtLeast(0.9);
/// Maximum response time of `revoke`, in ms.
const MAX_REVOKE_MS: Goal = Goal::AtMost(300.0);

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Turns of each part.
    #[arg(long, default_value_t = 7)]
    pub turns: usize,
    /// Requests of one turn, on each side.
    #[arg(long, default_value_t = 2_000)]
    pub requests: usize,
    /// Rows of the result that is downloaded; one has 100 bytes.
    #[arg(long, default_value_t = 1_000_000)]
    pub rows: u64,
    /// The program nginx.
    #[arg(long, env = "LIBRA_TEST_NGINX", default_value = "nginx")]
    pub nginx: PathBuf,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a request fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("security")?;
    let (stub, certificates) = (stub().await?, Certificates::new(&[]).await?);
    let open = Libra::on(stub.connection_string()).start().await?;
    let mut secured = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token")
        .env("LIBRA_BOOTSTRAP_TOKEN", TOKEN)
        .prepare()?;
    for (key, value) in certificates.of_node(1) {
        secured.set_env(key, Some(&value));
    }
    secured.api = secured.api.with("https", certificates.client(None)?);
    secured.start().await?;
    let client = certificates.client_with(bearer()?)?;
    let sides = [
        (OPEN, open.api.clone()),
        (SECURED, secured.api.with("https", client.clone())),
    ];
    until_some("the token to count", TIME_LIMIT, || async {
        Ok((sides[1].1.get("me").await?.status == 200).then_some(()))
    })
    .await?;
    requests(options, &sides, &mut report).await?;
    downloads(options, &sides[1].1, &certificates, &mut report).await?;
    revocations(options, &mut report).await?;
    report.end()
}

fn bearer() -> Result<HeaderMap> {
    let value = HeaderValue::from_str(&format!("Bearer {TOKEN}"))?;
    Ok(HeaderMap::from_iter([(AUTHORIZATION, value)]))
}

/// Measures small requests, one after another.
async fn requests(
    options: &Options,
    sides: &[(&'static str, Api); 2],
    report: &mut Report,
) -> Result<()> {
    let mut paths = Vec::new();
    for (_, api) in sides {
        let ended = Through::new(api, "default").run("SELECT 1").await?;
        paths.push(format!("statements/{}", ended.job_id));
    }
    // The first turn is a warm-up.
    for turn in 0..=options.turns {
        let mut order = [0, 1];
        order.rotate_left(turn % 2);
        for side in order {
            let (name, api) = &sides[side];
            let mut taken = Vec::with_capacity(options.requests);
            for _ in 0..options.requests {
                let begun = Instant::now();
                api.get(&paths[side]).await?.expect(&[200])?;
                taken.push(begun.elapsed().as_secs_f64() * 1e3);
            }
            if let Some(turn) = turn.checked_sub(1) {
                report.row("request, p50", turn, name, quantile(&taken, 0.5), "ms");
            }
        }
    }
    let added = report.paired("request, p50", [SECURED, OPEN], |secured, open| {
        secured - open
    });
    report.judge(
        "added to a request at p50",
        median(&added),
        "ms",
        MAX_ADDED_MS,
    );
    Ok(())
}

/// Measures a download from Libra, and the same bytes from a file that nginx serves.
async fn downloads(
    options: &Options,
    libra: &Api,
    certificates: &Certificates,
    report: &mut Report,
) -> Result<()> {
    let rows = options.rows;
    let through = Through::new(libra, "default");
    let ended = through
        .run(&format!("/* stub: rows={rows} row_bytes=100 */ SELECT 1"))
        .await?;
    let path = format!("statements/{}/result", ended.job_id);
    let folder = tempfile::tempdir()?;
    let response = libra
        .request(Method::GET, &path)
        .header(ACCEPT, ARROW)
        .timeout(LIMIT)
        .send()
        .await?;
    std::fs::write(
        folder.path().join("result"),
        response.error_for_status()?.bytes().await?,
    )?;
    let (nginx, _process) = nginx(&options.nginx, folder.path(), certificates).await?;
    for turn in 0..=options.turns {
        let mut sides = [(SECURED, libra, path.as_str()), (NGINX, &nginx, "/result")];
        sides.rotate_left(turn % 2);
        for (name, api, path) in sides {
            let begun = Instant::now();
            let request = api
                .request(Method::GET, path)
                .header(ACCEPT, ARROW)
                .timeout(LIMIT);
            let mut response = request.send().await?.error_for_status()?;
            let mut bytes = 0_u32;
            while let Some(part) = response.chunk().await? {
                bytes += u32::try_from(part.len())?;
            }
            let rate = f64::from(bytes) / 1e6 / begun.elapsed().as_secs_f64();
            if let Some(turn) = turn.checked_sub(1) {
                report.row("download", turn, name, rate, "MB/s");
            }
        }
    }
    let ratios = report.ratios("download", SECURED, NGINX);
    report.judge(
        "download, Libra to nginx",
        median(&ratios),
        "",
        MIN_DOWNLOAD_RATIO,
    );
    Ok(())
}

async fn nginx(
    program: &Path,
    folder: &Path,
    certificates: &Certificates,
) -> Result<(Api, GroupProcess)> {
    let port = free_port()?;
    let [own, key] =
        ["node-1", "node-1-key"].map(|name| certificates.file(name).display().to_string());
    let dir = folder.display();
    let text = format!(
        "daemon off; master_process off; pid {dir}/pid; error_log stderr;
        events {{}}
        http {{
            access_log off; sendfile on; tcp_nopush on;
            client_body_temp_path {dir}/body; proxy_temp_path {dir}/proxy;
            fastcgi_temp_path {dir}/fastcgi; uwsgi_temp_path {dir}/uwsgi; scgi_temp_path {dir}/scgi;
            server {{
                listen 127.0.0.1:{port} ssl; ssl_certificate {own}; ssl_certificate_key {key}; root {dir};
            }}
        }}"
    );
    let file = folder.join("nginx.conf");
    std::fs::write(&file, text)?;
    let mut command = Command::new(program);
    command.arg("-p").arg(folder).arg("-c").arg(&file);
    let process = GroupProcess::start("nginx", command, &folder.join("nginx.log"))?;
    let api =
        Api::new(&format!("http://127.0.0.1:{port}"))?.with("https", certificates.client(None)?);
    until_some("nginx to answer", TIME_LIMIT, || async {
        Ok(api.request(Method::HEAD, "/result").send().await.ok())
    })
    .await?;
    Ok((api, process))
}

/// Measures how long a token works after a revoke request, on three nodes. After the response, all
/// nodes must refuse the token.
async fn revocations(options: &Options, report: &mut Report) -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).set("libra.security.authentication", "token");
    let mut cluster = cluster.prepare().await?;
    for id in cluster.ids() {
        cluster
            .node_mut(id)?
            .set_env("LIBRA_BOOTSTRAP_TOKEN", Some(TOKEN));
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    let mut admin = cluster.admin(1).await?;
    for turn in 0..options.turns * 10 {
        let user = format!("user-{turn}");
        let created = until_some("a token", TIME_LIMIT, || {
            let (mut admin, user) = (admin.clone(), user.clone());
            async move {
                let create = CreateTokenRequest {
                    user,
                    ..CreateTokenRequest::default()
                };
                Ok(admin.create_token(as_admin(create)?).await.ok())
            }
        });
        let created = created.await?.into_inner();
        let id = created.token.context("no token")?.id;
        let begun = Instant::now();
        admin
            .revoke_token(as_admin(RevokeTokenRequest { id })?)
            .await?;
        let took = begun.elapsed();
        for api in cluster.apis() {
            let request = api.request(Method::GET, "me").bearer_auth(&created.secret);
            ensure!(
                api.send(request).await?.status == 401,
                "a revoked token counts"
            );
        }
        report.row("revoke", turn, "3 nodes", ms(took), "ms");
    }
    let taken = report.values("revoke", "3 nodes");
    report.figure("revoke, p50", quantile(&taken, 0.5), "ms");
    report.judge(
        "revoke, longest",
        quantile(&taken, 1.0),
        "ms",
        MAX_REVOKE_MS,
    );
    Ok(())
}

fn as_admin<T>(message: T) -> Result<Request<T>> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("authorization", format!("Bearer {TOKEN}").parse()?);
    Ok(request)
}

fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}
