//! Logins with tickets of a real KDC. `real/kerberos` has the clients of other projects.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{
    ADMIN_TOKEN, Directory, GroupProcess, Kdc, Libra, LibraBuilder, ProcessOptions, Signal,
    libra_binary, python_with_kit, sleep_for, until,
};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use libra_tests::stub::process::StubProcess;
use serde_json::{Value, json};

use super::{until_accepted, until_audited};
use crate::support::{Admin, Client, assert_contains, livy_port, until_logged};

const SERVICES: [&str; 2] = ["HTTP/localhost", "hive/localhost"];
const HUE: &str = "hue/h1";

fn node_on(stub: &StubProcess, kdc: &Kdc, keytab: &Path) -> LibraBuilder {
    let node = Libra::on(stub.connection_string()).with_logins();
    let node = node.env("KRB5_CONFIG", &kdc.config().display().to_string());
    let settings = kdc.settings(keytab).into_iter();
    settings
        .fold(node, |node, (key, value)| node.set(key, value))
        .set("libra.security.kerberos.protection", "auth,auth-conf")
}

/// Somebody who has run `kinit`.
struct User {
    config: PathBuf,
    cache: PathBuf,
}

impl User {
    fn new(kdc: &Kdc, principal: &str) -> Result<Self> {
        Self::lasting(kdc, principal, Duration::from_hours(1))
    }

    fn lasting(kdc: &Kdc, principal: &str, life: Duration) -> Result<Self> {
        let (config, cache) = (kdc.config(), kdc.ticket_lasting(principal, life)?);
        Ok(Self { config, cache })
    }

    fn with_ticket(&self, mut command: Command) -> Command {
        command
            .env("KRB5_CONFIG", &self.config)
            .env("KRB5CCNAME", &self.cache);
        command.env("XDG_CONFIG_HOME", self.cache.with_extension("home"));
        command
    }

    /// What a program prints, and whether it has succeeded.
    fn run(&self, command: Command, arguments: &[&str]) -> Result<(String, bool)> {
        let output = self.with_ticket(command).args(arguments).output()?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        Ok((text.trim().to_owned(), output.status.success()))
    }

    fn script(&self, arguments: &[&str]) -> Result<String> {
        let (text, has_succeeded) = self.run(script(), arguments)?;
        ensure!(has_succeeded, "{text}");
        Ok(text)
    }

    /// A header with a token that no node has seen, as [`Client`] takes it. Only Hive JDBC writes the colon.
    fn header(&self, service: &str) -> Result<String> {
        Ok(format!(
            "authorization:Negotiate:{}",
            self.script(&["token", service])?
        ))
    }

    /// The heads and the body that `curl --negotiate` gets. It sends SPNEGO.
    fn curl(&self, url: &str, more: &[&str]) -> Result<String> {
        let url = url.replace("127.0.0.1", "localhost");
        let options = ["-sSi", "--noproxy", "*", "--negotiate", "-u", ":", &url];
        Ok(self
            .run(Command::new("curl"), &[&options, more].concat())?
            .0)
    }

    fn me(&self, node: &Libra) -> Result<String> {
        self.curl(&format!("{}/api/v1/me", node.api.base()), &[])
    }

    fn libra_login(&self, node: &Libra) -> Result<(String, bool)> {
        let url = node.api.base().replace("127.0.0.1", "localhost");
        self.run(
            Command::new(libra_binary()?),
            &["login", "--kerberos", "--url", &url],
        )
    }

    /// Opens a Thrift connection, and begins a statement. [`Self::go_on`] reads it, and runs another one.
    async fn hold(&self, node: &Libra) -> Result<GroupProcess> {
        let mut command = self.with_ticket(script());
        command
            .args(["hold", &node.thrift().to_string()])
            .arg(self.cache.with_extension("go"));
        let process =
            GroupProcess::start("the client", command, &self.cache.with_extension("log"))?;
        let is_open = || async { Ok(process.printed()?.starts_with("open")) };
        until("the connection", TIME_LIMIT, is_open)
            .await
            .with_context(|| process.tail(20))?;
        Ok(process)
    }

    async fn go_on(&self, mut held: GroupProcess) -> Result<()> {
        fs::write(self.cache.with_extension("go"), "")?;
        ensure!(held.ended(TIME_LIMIT).await?.success(), "{}", held.tail(20));
        Ok(())
    }
}

fn script() -> Command {
    let mut command = python_with_kit(Path::new("python3"));
    command.arg(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/stub/security/kerberos.py"
    ));
    command
}

/// The cookie in the output of curl, as a header for [`Client`].
fn cookie_in(answer: &str) -> Result<String> {
    let line = answer
        .lines()
        .find_map(|it| it.strip_prefix("set-cookie: "));
    let cookie = line.and_then(|it| it.split(';').next());
    Ok(format!(
        "cookie:{}",
        cookie.with_context(|| answer.to_owned())?
    ))
}

fn body_of(answer: &str) -> Result<Value> {
    serde_json::from_str(answer.lines().last().unwrap_or_default()).context(answer.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kerberos_ticket_is_accepted_on_every_port() -> Result<()> {
    let (stub, kdc, directory) = tokio::try_join!(stub(), Kdc::start(), Directory::start())?;
    let options = ProcessOptions {
        env: vec![("KRB5_CONFIG".to_owned(), kdc.config().display().to_string())],
        ..ProcessOptions::default()
    };
    // The directory has only the groups: `ldap` is not among the logins.
    let settings = directory
        .settings()
        .into_iter()
        .skip(1)
        .chain(kdc.settings(&kdc.keytab(&SERVICES)?));
    let cluster = settings.fold(three_nodes(&stub).with_logins(), |it, (key, value)| {
        it.set(key, value)
    });
    let cluster = (1..=3)
        .fold(cluster, |it, id| it.process_options(id, options.clone()))
        .set("libra.security.kerberos.protection", "auth,auth-conf")
        .set(
            "libra.security.kerberos.names",
            json!({"hue/h1@LIBRA.TEST": "hue"}),
        )
        .set("libra.security.proxy-users.hue.groups", "analysts")
        .set("libra.audit.file", "audit.log")
        .start()
        .await?;
    let (node, other) = (cluster.node(1)?, cluster.node(2)?);
    until_accepted(&node.api, ADMIN_TOKEN).await?;
    let (alice, nobody) = (User::new(&kdc, "alice")?, Client::new(&other.api));

    let answer = alice.me(node)?;
    assert_contains(
        &answer,
        &[
            "www-authenticate: Negotiate o",
            "HttpOnly; SameSite=Strict",
            r#""groups":["analysts"]"#,
        ],
    );
    let cookie = cookie_in(&answer)?;
    let with_cookie = format!("GET me {cookie}");
    let again = nobody.send(&with_cookie).await?;
    ensure!(
        again.json::<Value>(&[200])?["user"] == "alice" && again.header("set-cookie").is_some()
    );
    let forged = with_cookie.replace("auth=", "auth=AAAA");
    assert_eq!(nobody.status(&forged).await?, 401);
    Client::with_password(&other.api, "alice", "alice-password")
        .answers("GET me", 401, "password login is not enabled")
        .await?;

    let header = alice.header(SERVICES[0])?;
    let request = format!("GET me {header}");
    let nodes = [node, other, cluster.node(3)?].map(|it| Client::new(&it.api));
    let copies = nodes.iter().cycle().take(18);
    let statuses = try_join_all(copies.map(|it| it.status(&request))).await?;
    assert_eq!(statuses.iter().filter(|it| **it == 200).count(), 1);
    for node in &nodes {
        node.answers(&request, 401, "was used before").await?;
    }
    // A token from the Thrift port of one node, at the REST port of another.
    let token = alice.script(&["token", SERVICES[1]])?;
    alice.script(&["begin", &node.thrift().to_string(), &token])?;
    let replayed = format!("GET me authorization:Negotiate:{token}");
    nobody.answers(&replayed, 401, "was used before").await?;
    nobody
        .answers(&format!("{with_cookie} {header}"), 200, "alice")
        .await?;

    check_other_ports(&alice, node)?;
    check_web_pages(&alice, other, &cookie).await?;
    check_proxy_users(&User::new(&kdc, HUE)?, &alice, node)?;

    let (output, has_succeeded) = alice.libra_login(node)?;
    ensure!(
        has_succeeded && output.contains("logged in as alice"),
        "{output}"
    );
    let token = fs::read_to_string(alice.cache.with_extension("home").join("libra/token"))?;
    let with_token = Client::with_token(&other.api, token.trim());
    let me = with_token.get("me").await?;
    // The token's life is counted on another clock.
    let minute = |it: &Value| {
        it["expiresAt"]
            .as_str()
            .and_then(|it| it.parse::<chrono::DateTime<chrono::Utc>>().ok())
    };
    let (token_end, ticket_end) = minute(&me)
        .zip(minute(&body_of(&answer)?))
        .context("no end")?;
    ensure!(
        me["groups"] == json!(["analysts"]) && (token_end - ticket_end).num_seconds().abs() < 2,
        "{me}"
    );
    with_token
        .answers("POST me/token", 403, "only a login with Kerberos")
        .await?;
    until_audited(node, &[("/user", "alice"), ("/by", "kerberos")]).await?;

    Admin::with_token(node, ADMIN_TOKEN)
        .script("$ users disable alice")
        .await?;
    nobody
        .answers(&with_cookie, 401, "`alice` is disabled")
        .await?;
    assert_contains(&alice.me(node)?, &["`alice` is disabled"]);
    assert_contains(
        &alice
            .run(script(), &["open", &node.thrift().to_string(), ""])?
            .0,
        &["`alice` is disabled"],
    );

    for node in [node, other] {
        let written =
            node.log()? + &fs::read_to_string(node.data_dir().with_file_name("audit.log"))?;
        for secret in [cookie.as_str(), &header, token.trim()] {
            ensure!(
                !written.contains(&secret[secret.len() - 40..]),
                "{secret} is logged"
            );
        }
    }
    Ok(())
}

fn check_other_ports(alice: &User, node: &Libra) -> Result<()> {
    let json = [
        "-H",
        "content-type: application/json",
        "-H",
        "accept: application/json, text/event-stream",
        "-d",
    ];
    let ping = r#"{"jsonrpc": "2.0", "id": 1, "method": "ping"}"#;
    for (url, body, expected) in [
        (format!("{}/mcp", node.api.base()), ping, r#""result":{}"#),
        (
            format!("http://localhost:{}/sessions", node.livy()),
            r#"{"kind": "sql"}"#,
            r#""owner":"alice""#,
        ),
        (
            format!("http://localhost:{}/cliservice", node.thrift()),
            "text",
            "strict binary protocol",
        ),
    ] {
        let options = [&json[..], &[body]].concat();
        assert_contains(
            &alice.curl(&url, &options)?,
            &["hive.server2.auth=", expected],
        );
        let without = alice.curl(&url, &[&options[..], &["--no-negotiate"]].concat())?;
        assert_contains(&without, &[" 401 ", "www-authenticate: Negotiate\r"]);
    }
    alice
        .script(&["cases", &node.thrift().to_string()])
        .map(drop)
}

/// A browser adds ticket and cookie to the requests of any site.
async fn check_web_pages(alice: &User, node: &Libra, cookie: &str) -> Result<()> {
    let (rest, livy) = (Client::new(&node.api), Client::new(&livy_port(node)?));
    for page in ["origin:https://other.example", "sec-fetch-site:cross-site"] {
        for credential in [cookie, &alice.header(SERVICES[0])?] {
            assert_eq!(
                rest.status(&format!("POST me/token {page} {credential}"))
                    .await?,
                401
            );
            assert_eq!(
                livy.status(&format!(
                    r#"POST /sessions {page} {credential} {{"kind": "sql"}}"#
                ))
                .await?,
                401
            );
            assert_eq!(
                rest.status(&format!("POST /login/kerberos {page} {credential}"))
                    .await?,
                403
            );
        }
    }
    rest.answers("GET /login", 200, "Log in with Kerberos")
        .await?;
    let answer = alice.curl(
        &format!("{}/login/kerberos", node.api.base()),
        &["-XPOST", "-Hsec-fetch-site: same-origin"],
    )?;
    assert_contains(&answer, &[" 303 ", "set-cookie: libra-token=libra_"]);
    rest.answers(&format!("GET me {}", cookie_in(&answer)?), 200, "alice")
        .await
}

fn check_proxy_users(hue: &User, alice: &User, node: &Libra) -> Result<()> {
    let (me, port) = (
        format!("{}/api/v1/me", node.api.base()),
        node.thrift().to_string(),
    );
    assert_contains(
        &hue.curl(&format!("{me}?doAs=alice"), &[])?,
        &[r#""user":"alice","proxy":"hue""#],
    );
    assert_contains(
        &hue.curl(&format!("{me}?doAs=bob"), &[])?,
        &[" 403 ", "do not include this user"],
    );
    assert_contains(
        &hue.curl(&format!("{me}/token?doAs=alice"), &["-XPOST"])?,
        &[" 403 ", "own login"],
    );
    ensure!(
        !hue.script(&["open", &port, "alice"])?
            .contains("cannot act")
    );
    assert_contains(
        &hue.script(&["open", &port, "bob@LIBRA.TEST"])?,
        &["`hue` cannot act as `bob`"],
    );
    assert_contains(
        &alice.script(&["open", &port, "bob"])?,
        &["`alice` cannot act as `bob`"],
    );
    Ok(())
}

/// Waits until `doctor` prints these texts.
async fn until_doctor_says(node: &Libra, parts: &[&str]) -> Result<()> {
    let admin = Admin::with_token(node, ADMIN_TOKEN);
    let waited = admin.until_prints("doctor", parts[0]).await;
    assert_contains(&admin.text("doctor").await?, parts);
    waited
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotating_a_kerberos_key_needs_no_restart() -> Result<()> {
    let (stub, mut kdc, foreign) =
        tokio::try_join!(stub(), Kdc::start(), Kdc::start_realm("OTHER.TEST"))?;
    let keytab = kdc.keytab(&SERVICES)?;
    let node = node_on(&stub, &kdc, &keytab)
        .set("libra.audit.file", "audit.log")
        .start()
        .await?;
    until_logged(&node, "keytab, clock and KDC are in order").await?;
    let (nobody, port) = (Client::new(&node.api), node.thrift().to_string());
    let replace_keytab =
        |kdc: &Kdc, principals: &[&str]| anyhow::Ok(fs::rename(kdc.keytab(principals)?, &keytab)?);

    kdc.trust(&foreign)?;
    for (user, refusal) in [
        (
            User::new(&foreign, "alice")?,
            "belongs to no realm in libra.security.kerberos.realms",
        ),
        (User::new(&kdc, "alice/admin")?, "has an instance"),
        (User::new(&kdc, "admin")?, "this user name is reserved"),
    ] {
        let output = [
            user.me(&node)?,
            user.run(script(), &["open", &port, ""])?.0,
            user.libra_login(&node)?.0,
        ];
        output
            .iter()
            .for_each(|it| assert_contains(it, &[refusal, "libra.security.kerberos.names"]));
    }
    until_audited(&node, &[("/request", "Thrift/login")]).await?;
    // Its realm has the right name, and other keys.
    let impostor = Kdc::start().await?;
    impostor.keytab(&SERVICES)?;
    assert_contains(&User::new(&impostor, "alice")?.me(&node)?, &[" 401 "]);
    nobody
        .answers(
            "GET me authorization:Negotiate:YWJj",
            401,
            "no Kerberos ticket",
        )
        .await?;

    let before = User::new(&kdc, "alice")?;
    kdc.keytab(&["HTTP/elsewhere"])?;
    nobody
        .answers(
            &format!("GET me {}", before.header("HTTP/elsewhere")?),
            401,
            "add that principal",
        )
        .await?;
    assert_contains(&before.me(&node)?, &[" 200 "]);
    let old_keytab = kdc.keytab(&SERVICES[..1])?;
    kdc.new_key_version(SERVICES[0])?;
    let after = User::new(&kdc, "alice")?;
    // The node logs each cause at most once a second, and the impostor's refusal had the same cause.
    until("the log explains the refusal", TIME_LIMIT, || async {
        let refusal = after.me(&node)?;
        assert_contains(&refusal, &["keytab has an old key version: export"]);
        Ok(node.log()?.contains("keytab is likely out of date"))
    })
    .await?;
    fs::rename(old_keytab, &keytab)?;
    until_doctor_says(
        &node,
        &[
            "old key version",
            "HTTP/localhost",
            "export the current keys",
        ],
    )
    .await?;
    replace_keytab(&kdc, &SERVICES)?;
    assert_contains(&after.me(&node)?, &[" 200 "]);
    assert_contains(&before.me(&node)?, &["run kinit again"]);

    let with_gone = kdc.keytab(&[SERVICES[0], "gone/localhost"])?;
    kdc.admin(&["delprinc", "gone/localhost"])?;
    fs::rename(with_gone, &keytab)?;
    until_doctor_says(
        &node,
        &[
            "does not know the principal",
            "gone/localhost",
            "create it in the KDC",
        ],
    )
    .await?;
    fs::write(&keytab, "text")?;
    assert_contains(&after.me(&node)?, &["cannot read its keytab"]);
    until_doctor_says(
        &node,
        &["it is not a keytab", "libra.security.kerberos.keytab"],
    )
    .await?;

    replace_keytab(&kdc, &SERVICES)?;
    let admin = Admin::with_token(&node, ADMIN_TOKEN);
    until_doctor_says(&node, &["kerberos ok"]).await?;
    admin.script("$ pools pause default").await?;
    let held = after.hold(&node).await?;
    kdc.stop();
    replace_keytab(&kdc, &[SERVICES[0], SERVICES[1], "HTTP/elsewhere"])?;
    until_doctor_says(&node, &["no KDC answers", "start the KDC"]).await?;
    assert_eq!(nobody.status("GET /actuator/health/readiness").await?, 200);
    admin.script("$ pools resume default").await?;
    after.go_on(held).await?;
    assert_contains(&after.me(&node)?, &[" 200 "]);
    Ok(())
}

#[tokio::test]
async fn the_gssapi_library_is_required_only_if_kerberos_is_enabled() -> Result<()> {
    let (stub, kdc, directory) = (stub().await?, Kdc::start().await?, tempfile::tempdir()?);
    // The loader takes this empty file in place of the system's library.
    fs::write(directory.path().join("libgssapi_krb5.so.2"), "")?;
    let without_library =
        |it: LibraBuilder| it.env("LD_LIBRARY_PATH", &directory.path().display().to_string());
    for (node, remedy) in [
        (
            without_library(node_on(&stub, &kdc, &kdc.keytab(&SERVICES)?)),
            "install MIT Kerberos",
        ),
        (
            node_on(&stub, &kdc, &directory.path().join("missing")),
            "a keytab that the node's user may read",
        ),
    ] {
        let mut node = node.prepare()?;
        node.spawn()?;
        until("the node to end", TIME_LIMIT, || {
            std::future::ready(node.exited().map(|it| it.is_some()))
        })
        .await?;
        assert_contains(&node.log()?, &[remedy]);
    }
    let node = without_library(Libra::on(stub.connection_string()).with_logins())
        .start()
        .await?;
    let alice = User::new(&kdc, "alice")?;
    assert_contains(
        &alice.script(&["send", &node.thrift().to_string(), "YWJj"])?,
        &["Kerberos is off"],
    );
    assert_contains(&alice.libra_login(&node)?.0, &["does not have `kerberos`"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_login_cookie_expires_with_its_kerberos_ticket() -> Result<()> {
    const LIFE: Duration = Duration::from_secs(90);
    let (stub, kdc) = tokio::try_join!(stub(), Kdc::start())?;
    let keytab = kdc.keytab(&SERVICES)?;
    let strict = kdc.config().with_extension("strict");
    fs::write(
        &strict,
        fs::read_to_string(kdc.config())?.replace("rdns", "clockskew = 15\nrdns"),
    )?;
    let (node, strict) = tokio::try_join!(
        node_on(&stub, &kdc, &keytab).start(),
        node_on(&stub, &kdc, &keytab)
            .env("KRB5_CONFIG", &strict.display().to_string())
            .start()
    )?;
    let (alice, nobody) = (User::lasting(&kdc, "alice", LIFE)?, Client::new(&node.api));
    let (header, token) = (
        alice.header(SERVICES[0])?,
        alice.script(&["token", SERVICES[1]])?,
    );
    let late = User::new(&kdc, "bob")?.script(&["token", SERVICES[1]])?;
    let with_cookie = format!("GET me {}", cookie_in(&alice.me(&node)?)?);
    assert_eq!(nobody.status(&with_cookie).await?, 200);
    let fetched =
        body_of(&alice.curl(&format!("{}/api/v1/me/token", node.api.base()), &["-XPOST"])?)?;
    let with_token = Client::with_token(&node.api, fetched["token"].as_str().context("no token")?);
    assert_eq!(with_token.status("GET me").await?, 200);
    let held = alice.hold(&strict).await?;

    sleep_for(LIFE + Duration::from_secs(17)).await;
    assert_eq!(nobody.status(&with_cookie).await?, 401);
    with_token.answers("GET me", 401, "expired").await?;
    nobody
        .answers(
            &format!("GET me {header}"),
            401,
            "the ticket has expired: run kinit",
        )
        .await?;
    let port = strict.thrift().to_string();
    assert_contains(
        &alice.script(&["send", &port, &token])?,
        &["the ticket has expired"],
    );
    assert_contains(
        &alice.script(&["send", &port, &late])?,
        &["the clocks differ", "NTP"],
    );
    assert_contains(&alice.libra_login(&node)?.0, &["run kinit"]);
    alice.go_on(held).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_doctor_reports_clock_skew_and_an_unresponsive_kdc() -> Result<()> {
    let (stub, kdc) = tokio::try_join!(stub(), Kdc::start())?;
    let keytab = kdc.keytab(&SERVICES)?;
    for offset in ["+10m", "-10m"] {
        let node = node_on(&stub, &kdc, &keytab)
            .env("LD_PRELOAD", &std::env::var("LIBRA_TEST_FAKETIME")?)
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME", offset);
        until_doctor_says(&node.start().await?, &["the clocks differ", "NTP"]).await?;
    }
    kdc.signal(Signal::STOP)?;
    let mut node = node_on(&stub, &kdc, &keytab).start().await?;
    until_doctor_says(&node, &["no KDC answers"]).await?;
    ensure!(node.stop().await?.success());
    Ok(())
}
