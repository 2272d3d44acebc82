//! Access rights: checks each cell of the tables in `deploy/docs/security.md`, over REST and gRPC. Also checks
//! the first token of a cluster, and revoked tokens. The module `ports` has a table of all operations.

mod ldap;
mod lost_quorum;
mod ports;
mod proxies;
mod thrift;
mod users;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{
    Api, Cluster, CommandOutput, IdentityProvider, Libra, libra, sleep_for, until_some,
};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use reqwest::Method;
use tokio::sync::watch;
use tokio::task::JoinSet;

const DOCUMENT: &str = include_str!("../../../../deploy/docs/security.md");
const BOOTSTRAP: &str = "a-token-of-the-operators-choice";

/// Folder with a token file for each caller in the tables. The caller `none` has no file.
struct Credentials(tempfile::TempDir);

impl Credentials {
    fn new() -> Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn keep(&self, name: &str, token: &str) -> Result<()> {
        Ok(fs::write(self.file(name), token)?)
    }

    fn token(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.file(name)).ok()
    }

    /// Runs `libra admin LINE` with the token of caller `name`.
    async fn admin(&self, name: &str, grpc: u16, line: &str) -> Result<CommandOutput> {
        let (endpoint, file) = (
            format!("127.0.0.1:{grpc}"),
            self.file(name).display().to_string(),
        );
        let mut words = vec!["admin", "--endpoint", &endpoint];
        if self.file(name).exists() {
            words.extend(["--token-file", &file]);
        }
        words.extend(line.split(' '));
        libra(&words).await
    }

    /// Creates a token as the administrator, and stores it.
    async fn create(&self, name: &str, grpc: u16, more: &str) -> Result<()> {
        let line = format!("tokens create --user {name}{more}");
        let created = self.admin("admin", grpc, &line).await?.expect(0)?;
        let token = created.out.split_whitespace().last();
        self.keep(name, token.context("no token")?)
    }
}

/// Cells of each row in the table whose header starts with `head`.
fn table(head: &str) -> Vec<Vec<&'static str>> {
    let lines = DOCUMENT.lines().skip_while(|line| !line.starts_with(head));
    let rows = lines.skip(2).take_while(|line| line.starts_with('|'));
    let cells = |row: &'static str| row.trim_matches('|').split('|').map(str::trim).collect();
    rows.map(cells).collect()
}

async fn status(api: &Api, token: Option<&str>, request: &str) -> Result<u16> {
    let (method, rest) = request.split_once(' ').context("no method")?;
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let mut request = api.request(Method::from_bytes(method.as_bytes())?, path);
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    if !body.is_empty() {
        request = request
            .header("content-type", "application/json")
            .body(body.to_owned());
    }
    // The status is enough. The body may be an endless stream of events.
    Ok(request.send().await?.status().as_u16())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everybody_may_do_what_the_tables_say() -> Result<()> {
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string())
        .set("libra.session.mode", "ISOLATED")
        .set("libra.security.authentication", "token")
        .set("libra.security.roles.viewer.users", "viewer")
        .set("libra.security.pools.high-priority.groups", "analysts")
        .env("LIBRA_BOOTSTRAP_TOKEN", BOOTSTRAP)
        .start()
        .await?;
    let (api, grpc, credentials) = (&node.api, node.grpc(), Credentials::new()?);
    credentials.keep("admin", BOOTSTRAP)?;
    credentials
        .create("alice", grpc, " --group analysts")
        .await?;
    credentials.create("bob", grpc, "").await?;
    credentials.create("viewer", grpc, "").await?;
    let submit = r#"POST /api/v1/sessions/alice/statements {"code": "SELECT 1"}"#;
    ensure!(status(api, credentials.token("alice").as_deref(), submit).await? == 200);

    let commands = table("| Command |");
    ensure!(commands.len() > 30, "{commands:?}");
    for row in &commands {
        // Not as the administrator: the commands would succeed and close the session. Other tests cover them.
        for (name, may) in ["none", "viewer", "alice"].into_iter().zip(&row[1..]) {
            let line = row[0].trim_matches('`');
            if *may == "yes" && line.contains("--yes") {
                continue;
            }
            let ended = credentials.admin(name, grpc, line).await?;
            let refused = ["is not an admin", "is a viewer", "is missing"];
            let is_refused = refused.iter().any(|text| ended.err.contains(text));
            ensure!(is_refused == (*may == "no"), "{name}: {line}: {ended:?}");
        }
    }
    let requests = table("| Request |");
    ensure!(requests.len() > 20, "{requests:?}");
    for row in &requests {
        for (name, expected) in ["none", "bob", "viewer", "alice", "admin"]
            .into_iter()
            .zip(&row[1..])
        {
            let token = credentials.token(name);
            let answered = status(api, token.as_deref(), row[0].trim_matches('`')).await?;
            ensure!(
                answered.to_string() == **expected,
                "{name}: {}: {answered}",
                row[0]
            );
        }
    }
    the_bootstrap_token_ends(&credentials, grpc).await
}

/// The bootstrap token is valid until an administrator has a token. It stays invalid after that token is revoked.
async fn the_bootstrap_token_ends(credentials: &Credentials, grpc: u16) -> Result<()> {
    credentials.create("root", grpc, " --role admin").await?;
    let refused = credentials.admin("admin", grpc, "tokens list").await?;
    ensure!(
        refused.err.contains("the token is not valid"),
        "{refused:?}"
    );
    let tokens = credentials
        .admin("root", grpc, "tokens list -o json")
        .await?
        .json()?;
    let tokens = tokens["tokens"].as_array().context("no tokens")?;
    ensure!(
        tokens.iter().any(|token| token["id"] == "bootstrap"),
        "the registry does not know that the cluster began with a token"
    );
    let root = tokens.iter().find(|token| token["user"] == "root");
    let id = root
        .and_then(|root| root["id"].as_str())
        .context("no root")?;
    let revoke = format!("tokens revoke {id} --yes");
    let last = credentials.admin("root", grpc, &revoke).await?;
    ensure!(last.err.contains("nobody could administer"), "{last:?}");
    for line in ["tokens create --user second --role admin", &revoke] {
        credentials.admin("root", grpc, line).await?.expect(0)?;
    }
    for name in ["root", "admin"] {
        let refused = credentials.admin(name, grpc, "tokens list").await?;
        ensure!(
            refused.err.contains("the token is not valid"),
            "{name}: {refused:?}"
        );
    }
    Ok(())
}

fn first_token(cluster: &Cluster) -> Result<Option<PathBuf>> {
    let files = cluster.ids().into_iter().map(|id| {
        let file = cluster.node(id)?.data_dir().join("admin-token");
        Ok(file.exists().then_some(file))
    });
    let files: Vec<_> = files.collect::<Result<_>>()?;
    let mut files = files.into_iter().flatten();
    let first = files.next();
    ensure!(files.next().is_none(), "two first tokens");
    Ok(first)
}

async fn is_accepted(api: &Api, token: &str) -> Result<bool> {
    Ok(status(api, Some(token), "GET /api/v1/me").await? == 200)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_begins_with_one_token_and_a_revoked_one_opens_no_node() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub)
        .set("libra.security.authentication", "token")
        .start()
        .await?;
    let grpc = cluster.node(2)?.grpc();
    let file = until_some("the first token", TIME_LIMIT, || async {
        first_token(&cluster)
    })
    .await?;
    let mode = fs::metadata(&file)?.permissions().mode();
    ensure!(mode & 0o777 == 0o600, "{mode:o}");
    let credentials = Credentials::new()?;
    let token = fs::read_to_string(&file)?;
    until_some("the token to count", TIME_LIMIT, || async {
        Ok(is_accepted(cluster.api(1)?, token.trim())
            .await?
            .then_some(()))
    })
    .await?;
    credentials.keep("admin", token.trim())?;

    for n in 0..5 {
        let name = format!("user-{n}");
        credentials.create(&name, grpc, "").await?;
        let token = credentials.token(&name).context("no token")?;
        for id in cluster.ids() {
            let api = cluster.api(id)?;
            until_some("the new token to count", TIME_LIMIT, || async {
                Ok(is_accepted(api, &token).await?.then_some(()))
            })
            .await?;
        }
        let id = token.split('_').nth(1).context("no id")?.to_owned();
        let line = format!("tokens revoke {id} --yes");
        credentials.admin("admin", grpc, &line).await?.expect(0)?;
        for node in cluster.ids() {
            ensure!(
                !is_accepted(cluster.api(node)?, &token).await?,
                "node {node} takes it"
            );
        }
    }
    for id in cluster.ids() {
        ensure_private(&cluster.node(id)?.data_dir())?;
    }
    an_administrator_without_a_token_comes_back(&cluster).await?;
    no_token_in_any_log(&cluster, &credentials, &file)
}

/// Checks that only the user who runs the node can open the folder, and everything in it.
fn ensure_private(path: &Path) -> Result<()> {
    let found = fs::symlink_metadata(path)?;
    let mode = found.permissions().mode() & 0o777;
    ensure!(
        mode & 0o077 == 0,
        "{} has the mode {mode:o}",
        path.display()
    );
    if found.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?.path();
            // Files come and go meanwhile.
            if entry.exists() {
                ensure_private(&entry)?;
            }
        }
    }
    Ok(())
}

async fn an_administrator_without_a_token_comes_back(cluster: &Cluster) -> Result<()> {
    let file = cluster.node(3)?.data_dir().join("new-admin-token");
    fs::write(&file, "")?;
    until_some("a new token to count", TIME_LIMIT, || async {
        let token = fs::read_to_string(&file).unwrap_or_default();
        let request = "GET /api/v1/settings";
        let counts =
            !token.is_empty() && status(cluster.api(1)?, Some(token.trim()), request).await? == 200;
        Ok(counts.then_some(()))
    })
    .await
}

fn no_token_in_any_log(cluster: &Cluster, credentials: &Credentials, file: &Path) -> Result<()> {
    let first = fs::read_to_string(file)?;
    for id in cluster.ids() {
        let log = cluster.node(id)?.log()?;
        for token in (0..5)
            .filter_map(|n| credentials.token(&format!("user-{n}")))
            .chain([first.clone()])
        {
            let secret = token
                .trim()
                .rsplit('_')
                .next()
                .unwrap_or_default()
                .to_owned();
            ensure!(!log.contains(&secret), "node {id} has logged a token");
        }
    }
    Ok(())
}

/// The ID token of a login (authorization code flow).
async fn login(provider: &str, user: &str) -> Result<String> {
    let api = Api::new(provider)?;
    let back = "http://127.0.0.1/back";
    let path = format!(
        "/oauth2/authorize?client_id=libra&redirect_uri={back}&response_type=code&scope=openid"
    );
    let form = "application/x-www-form-urlencoded";
    let login = api
        .request(Method::POST, &path)
        .header("content-type", form);
    let reply = api.send(login.body(format!("sub={user}"))).await?;
    let code = reply
        .header("location")
        .and_then(|it| it.split("code=").nth(1));
    let code = code
        .with_context(|| reply.text())?
        .split('&')
        .next()
        .unwrap_or_default();
    let body = format!("grant_type=authorization_code&code={code}&redirect_uri={back}");
    let exchange = api
        .request(Method::POST, "/oauth2/token")
        .basic_auth("libra", Some("x"));
    let reply = api
        .send(exchange.header("content-type", form).body(body))
        .await?;
    let answer: serde_json::Value = reply.json(&[200])?;
    let token = answer["id_token"].as_str();
    Ok(token.context("no token")?.to_owned())
}

/// Clients that log in again when their token becomes invalid because the identity provider has changed its key.
struct Load {
    clients: JoinSet<Result<usize>>,
    stop: watch::Sender<bool>,
}

impl Load {
    async fn begin(api: &Api, provider: &IdentityProvider) -> Result<Self> {
        let (stop, stopped) = watch::channel(false);
        let mut clients = JoinSet::new();
        for n in 0..4 {
            let (api, url, stopped) = (api.clone(), provider.url.clone(), stopped.clone());
            let user = format!("client-{n}");
            let mut token = login(&url, &user).await?;
            clients.spawn(async move {
                let mut logins = 0;
                while !*stopped.borrow() || logins == 0 {
                    match status(&api, Some(&token), "GET /api/v1/me").await? {
                        200 => sleep_for(Duration::from_millis(5)).await,
                        401 => {
                            token = until_some("a login", TIME_LIMIT, || async {
                                Ok(login(&url, &user).await.ok())
                            })
                            .await?;
                            logins += 1;
                        }
                        other => anyhow::bail!("{user}: {other}"),
                    }
                }
                Ok(logins)
            });
        }
        Ok(Self { clients, stop })
    }

    /// Stops the clients when each has logged in again. Fails if a client failed.
    async fn ends_well(mut self) -> Result<()> {
        self.stop.send_replace(true);
        while let Some(ended) = self.clients.join_next().await {
            // The node fetches new keys at most once a second, so a client may log in many times.
            let logins = ended??;
            ensure!(logins < 1_000, "{logins} logins");
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_of_an_identity_provider_count_also_when_it_changes_its_keys() -> Result<()> {
    let port = libra_tests::harness::free_port()?;
    let provider = IdentityProvider::start(port).await?;
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token,jwt")
        .set("libra.security.jwt.issuer", &provider.url)
        .set("libra.security.jwt.audience", "libra")
        .set("libra.security.jwt.keys", format!("{}/jwks", provider.url))
        .set("libra.security.pools.high-priority.groups", "analysts")
        .set("libra.audit.file", "audit.log")
        .start()
        .await?;
    let api = &node.api;
    let first = login(&provider.url, "alice").await?;
    let submit = r#"POST /api/v1/sessions/default/statements {"code": "SELECT 'secret', 42", "pool": "high-priority"}"#;
    ensure!(status(api, Some(&first), submit).await? == 200);
    let bob = login(&provider.url, "bob").await?;
    ensure!(
        status(api, Some(&bob), submit).await? == 403,
        "he is in no group"
    );
    // A wrong signature, and no signature.
    let (unsigned, signature) = first.rsplit_once('.').context("no signature")?;
    let other: String = signature.chars().rev().collect();
    for forged in [format!("{unsigned}.{other}"), format!("{unsigned}.")] {
        ensure!(!is_accepted(api, &forged).await?);
    }
    let load = Load::begin(api, &provider).await?;
    drop(provider);
    let provider = IdentityProvider::start(port).await?;
    let second = login(&provider.url, "alice").await?;
    until_some("the new key to be found", TIME_LIMIT, || async {
        Ok(is_accepted(api, &second).await?.then_some(()))
    })
    .await?;
    ensure!(!is_accepted(api, &first).await?, "its key was withdrawn");
    load.ends_well().await?;
    check_audit(&node).await
}

/// Checks that the audit log has one line for the statement, without its literals, and one for each refusal.
async fn check_audit(node: &Libra) -> Result<()> {
    let file = node.data_dir().with_file_name("audit.log");
    let line = until_some("the statement's line", TIME_LIMIT, || async {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let lines = text.lines().map(serde_json::from_str::<serde_json::Value>);
        let lines: Vec<_> = lines.collect::<Result<_, _>>()?;
        let refused = |code: &str| lines.iter().filter(|line| line["outcome"] == code).count();
        ensure!(
            refused("forbidden") == 1 && refused("unauthenticated") >= 2,
            "{text}"
        );
        Ok(lines.into_iter().find(|line| line["what"] == "statement"))
    })
    .await?;
    let fields =
        ["user", "sql", "outcome", "pool"].map(|name| line[name].as_str().unwrap_or_default());
    assert_eq!(
        fields,
        ["alice", "SELECT ?, ?", "succeeded", "high-priority"],
        "{line}"
    );
    let client = line["client"].as_str().unwrap_or_default();
    ensure!(
        client.starts_with("127.0.0.1:") && line["rows"].is_u64(),
        "{line}"
    );
    Ok(())
}
