//! The pages of the console, as a browser gets them without JavaScript.

use http::Method;
use libra_proto::registry::{ErrorCause, Finish, StatementState, Written};
use libra_proto::types::ErrorClass;

use tokio::time::Duration;

use crate::rest::client::{Answer, BROWSER, Client, request};
use crate::rest::node::TestNode;

pub(crate) async fn page(client: &Client, path: &str) -> Answer {
    let answer = client.browse(path).await;
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
    assert_eq!(answer.header("content-type"), "text/html; charset=utf-8");
    answer
}

pub(crate) async fn send(
    client: &Client,
    path: &str,
    form: &str,
    headers: &[(&str, &str)],
) -> Answer {
    let form_type = ("content-type", "application/x-www-form-urlencoded");
    let own = [("sec-fetch-site", "same-origin")];
    let headers = if headers.is_empty() { &own } else { headers };
    let headers = [&[BROWSER, form_type], headers].concat();
    client
        .send(request(Method::POST, path, &headers, form))
        .await
}

#[tokio::test]
async fn console_pages_are_served_only_to_browsers() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    for path in [
        "/",
        "/statements",
        "/statements?show=longest",
        "/statements?show=users",
        "/statements?show=waiting",
        "/statements?show=faults",
        "/statements?show=streams",
        "/statements/job-1",
        "/sessions",
        "/sessions/default",
        "/sql",
        "/sql?job=job-1",
        "/?period=day",
        "/pools",
        "/pools?new=true",
        "/usage?by=group&since=2999-01-01",
        "/usage?by=pool,user",
        "/servers",
        "/servers?group=default",
        "/usage",
        "/usage?by=tag&since=2026-12-01&until=",
        "/settings",
        "/tokens",
    ] {
        let page = page(&node.client, path).await;
        assert!(page.text().starts_with("<!DOCTYPE html>"));
        let policy = page.header("content-security-policy");
        assert!(policy.starts_with("default-src 'none'; script-src 'self'; style-src 'self'"));
        assert!(
            policy.contains("connect-src 'self' 127.0.0.1:8080;"),
            "{policy}"
        );
        assert_eq!(page.header("x-content-type-options"), "nosniff");
        assert_eq!(page.header("referrer-policy"), "same-origin");
        for inline in ["<style", " style=", " onclick=", "<script>"] {
            page.assert_lacks(inline);
        }
        for accept in ["*/*", "application/json"] {
            node.client
                .get_with(path, &[("accept", accept)])
                .await
                .assert_problem(404, "not-found");
        }
    }
}

#[tokio::test]
async fn only_assets_with_the_current_hash_are_cached() {
    let node = TestNode::shared().await;
    let page = page(&node.client, "/").await;
    let names = page
        .text()
        .split('"')
        .filter(|part| part.starts_with("/console/"));
    let names: Vec<&str> = names.collect();
    assert_eq!(names.len(), 3, "{names:?}");
    for name in names {
        let found = node.client.get(name).await;
        found.assert_status(200);
        assert!(found.header("cache-control").contains("immutable"));
        let (stem, extension) = (
            name.split('-').next().unwrap(),
            name.rsplit('.').next().unwrap(),
        );
        let other = node.client.get(&format!("{stem}-0.{extension}")).await;
        assert_eq!(
            (other.header("cache-control"), &other.bytes),
            ("no-store", &found.bytes)
        );
    }
    node.client
        .get("/console/other-0.js")
        .await
        .assert_problem(404, "not-found");
}

#[tokio::test]
async fn errors_are_rendered_as_html_only_on_console_paths() {
    let node = TestNode::shared().await;
    for (path, status, said) in [
        ("/nothing", 404, "there is nothing at this path"),
        ("/statements/job-9", 404, "job-9"),
        ("/statements/x", 400, "jobId"),
        ("/statements?state=broken", 400, "one of queued, running"),
    ] {
        let answer = node.client.browse(path).await;
        assert_eq!(answer.status, status, "{path}");
        assert_eq!(answer.header("content-type"), "text/html; charset=utf-8");
        answer.assert_contains(said);
    }
    node.client
        .browse("//evil.example/")
        .await
        .assert_lacks("evil.example");
    node.client
        .browse("/api/v1/nothing")
        .await
        .assert_problem(404, "not-found");
}

#[tokio::test]
async fn the_console_shows_the_outcome_of_each_statement() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let hostile = "SELECT '<script>alert(1)</script>' FROM nowhere";
    let failed = client.submit(hostile).await;
    node.fail(failed).await;
    let rows: [(&[i64], &[Option<&str>]); 2] =
        [(&[1, 2], &[Some("<b>"), None]), (&[3], &[Some("c")])];
    let succeeded = client.submit("SELECT * FROM t").await;
    node.succeed_with(succeeded, &rows).await;

    for path in [
        "/statements",
        "/statements?text=NOWHERE&state=failed&user=&since=&until=",
    ] {
        let page = page(client, path).await;
        page.assert_contains("TABLE_OR_VIEW_NOT_FOUND")
            .assert_contains("the table is not there")
            .assert_lacks("<script>alert");
    }
    page(client, "/statements?text=elsewhere")
        .await
        .assert_contains("No statements.");

    let shown = page(client, &format!("/statements/job-{succeeded}")).await;
    shown
        .assert_contains("<td>&lt;b&gt;</td>")
        .assert_contains(r#"<td class="null">null</td>"#);
    let less = page(client, &format!("/statements/job-{succeeded}?rows=1")).await;
    assert!(less.text().contains("More rows") && !less.text().contains(r#"class="null""#));
    let result = |form| format!("/statements/job-{succeeded}/result.{form}");
    let csv = client.browse(&result("csv")).await;
    assert_eq!(csv.text(), "\u{feff}id,name\r\n1,<b>\r\n2,\r\n3,c\r\n");
    assert_eq!(
        csv.header("content-disposition"),
        "attachment; filename=\"job-2.csv\""
    );
    let workbook = client.browse(&result("xlsx")).await;
    assert!(workbook.bytes.starts_with(b"PK"), "{}", workbook.text());
    let json = client.browse(&result("json")).await;
    assert_eq!(
        json.json["rows"],
        serde_json::json!([[1, "<b>"], [2, null], [3, "c"]])
    );
    assert_eq!(json.json["schema"][1]["name"], "name");
    let arrow = client.browse(&result("arrow")).await;
    let path = format!("/api/v1/statements/job-{succeeded}/result");
    let accept = [("accept", "application/vnd.apache.arrow.stream")];
    assert_eq!(arrow.bytes, client.get_with(&path, &accept).await.bytes);
}

#[tokio::test]
async fn the_overview_of_an_idle_cluster_shows_recent_statements() {
    let node = TestNode::shared().await;
    let job = node.client.submit("SELECT 4711").await;
    node.succeed_without_rows(job).await;
    let overview = page(&node.client, "/").await;
    overview.assert_contains("Recently succeeded");
    overview.assert_contains("SELECT 4711");
}

#[tokio::test]
async fn the_overview_shows_system_failures_but_not_user_errors() {
    let node = TestNode::shared().await;
    let client = &node.client;
    node.fail(client.submit("SELECT * FROM nowhere").await)
        .await;
    page(client, "/").await.assert_lacks("System failures");
    for _ in 0..4 {
        let outcome = Finish {
            error: Some(ErrorClass::SparkUnreachable.error("no route")),
            written: Written::No.into(),
            ..Finish::default()
        };
        node.end(
            client.submit("SELECT 1").await,
            StatementState::Failed,
            outcome,
        )
        .await;
    }
    for (path, rows) in [("/", 3), ("/statements?show=faults", 4)] {
        let shown = page(client, path).await;
        shown.assert_lacks("TABLE_OR_VIEW_NOT_FOUND");
        assert_eq!(
            shown.text().matches("LIBRA_SPARK_UNREACHABLE").count(),
            rows,
            "{path}"
        );
    }
    page(client, "/").await.assert_contains("and 1 more");
}

#[tokio::test]
async fn the_statement_page_starts_with_the_sql_and_its_result_or_error() {
    let node = TestNode::shared().await;
    let (failed, succeeded) = (
        node.client.submit("SELECT x").await,
        node.client.submit("SELECT 1").await,
    );
    node.fail(failed).await;
    node.succeed_with(succeeded, &[(&[1], &[None])]).await;
    for (job, outcome) in [
        (failed, r#"class="failure""#),
        (succeeded, r#"id="result""#),
    ] {
        let shown = page(&node.client, &format!("/statements/job-{job}")).await;
        let parts = [
            r#"class="source""#,
            outcome,
            r#"class="progress""#,
            "<dt>User</dt>",
        ];
        let positions = parts.map(|it| shown.text().find(it).expect(it));
        assert!(positions.is_sorted(), "{}", shown.text());
        assert_eq!(shown.text().contains("Why is it slow?"), job == succeeded);
    }
}

#[tokio::test]
async fn the_page_of_a_queued_statement_shows_the_wait_reason() {
    let node = TestNode::shared().await;
    for _ in 0..4 {
        node.client.submit("SELECT 1").await;
    }
    let page = page(&node.client, "/statements/job-4").await;
    let said = "Waits: all slots are taken. One statement of its pool starts before it.";
    page.assert_contains(said);
    let others = "Now 2 run, all of pool default; the longest for ";
    page.assert_contains(others);
    send(&node.client, "/statements/job-4/cancel", "", &[])
        .await
        .assert_redirect("/statements/job-4");
    let statement = node.client.statement(4).await;
    assert_eq!(statement.json["state"], "cancelled");
}

#[tokio::test]
async fn a_console_form_is_applied_unless_another_site_sent_it() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let pool = "weight=5&minShare=1&maxRunning=&schedulingMode=FIFO&state=paused\
                &reservedSlots=&reservedCores=2&preemptAfterSeconds=0.5";
    for foreign in [
        ("sec-fetch-site", "cross-site"),
        ("origin", "http://evil.example"),
    ] {
        send(
            client,
            "/pools/default",
            pool,
            &[("host", "libra:8080"), foreign],
        )
        .await
        .assert_status(403);
    }
    send(client, "/pools/default", pool, &[])
        .await
        .assert_redirect("/pools");
    let pools = client.get("/api/v1/pools").await.json;
    let expected = serde_json::json!({ "name": "default", "weight": 5, "minShare": 1, "schedulingMode": "FIFO",
        "reservedSlots": 0, "reservedCores": 2, "preemptAfterSeconds": 0.5, "serverGroup": "default",
        "state": "paused", "queued": 0, "running": 0 });
    assert_eq!(pools["pools"][0], expected);
    let wrong = send(client, "/pools/default", &pool.replace("=5", "=x"), &[]).await;
    wrong.assert_status(400).assert_contains("a whole number");

    let sent = "session.max-sessions=7&was.session.max-sessions=10";
    send(client, "/settings", sent, &[])
        .await
        .assert_status(303);
    page(client, "/settings")
        .await
        .assert_contains(r#"value="7""#);
}

#[tokio::test]
async fn a_form_changes_only_the_edited_fields() {
    let node = TestNode::shared().await;
    let client = &node.client;
    page(client, "/pools?change=default")
        .await
        .assert_contains(r#"name="was.weight""#);
    // Ann and Bob have both opened the page with weight 1 and minShare 2. Each changes one value and saves.
    for (edited, unedited) in [
        ("weight=5&was.weight=1", "minShare=2&was.minShare=2"),
        ("minShare=3&was.minShare=2", "weight=1&was.weight=1"),
    ] {
        send(
            client,
            "/pools/default",
            &format!("{edited}&{unedited}"),
            &[],
        )
        .await
        .assert_status(303);
    }
    let pool = client.get("/api/v1/pools").await.json["pools"][0].clone();
    assert_eq!((&pool["weight"], &pool["minShare"]), (&5.into(), &3.into()));
}

#[tokio::test]
async fn the_pools_page_creates_and_removes_a_pool() {
    let node = TestNode::shared().await;
    let client = &node.client;
    let fields =
        "name=reports&weight=3&was.weight=1&minShare=0&was.minShare=0&maxRunning=2&was.maxRunning=";
    send(client, "/pools", fields, &[])
        .await
        .assert_redirect("/pools");
    let pools = client.get("/api/v1/pools").await.json;
    let pools = pools["pools"].as_array().unwrap();
    let pool = pools.iter().find(|pool| pool["name"] == "reports").unwrap();
    assert_eq!(
        (&pool["weight"], &pool["maxRunning"]),
        (&3.into(), &2.into())
    );
    for (name, said) in [("reports", "no other pool has"), ("a%2Fb", "no `/`")] {
        let refused = send(client, "/pools", &format!("name={name}"), &[]).await;
        assert_eq!(refused.status, 400, "{name}");
        refused.assert_contains(said);
    }
    send(client, "/pools/reports/remove", "", &[])
        .await
        .assert_status(303);
    page(client, "/pools").await.assert_lacks("reports");
}

#[tokio::test]
async fn a_token_created_in_the_console_is_shown_only_once() {
    let node = TestNode::shared().await;
    let made = send(
        &node.client,
        "/tokens",
        "user=ann&groups=a,+b&role=&days=30",
        &[],
    )
    .await;
    made.assert_status(200);
    assert_eq!(made.header("cache-control"), "no-store");
    let start = made.text().find("libra_").unwrap();
    let token = made.text()[start..].split('<').next().unwrap().to_owned();
    assert!(made.text().contains(&format!("export LIBRA_TOKEN={token}")));
    let later = page(&node.client, "/tokens").await;
    assert!(!later.text().contains(&token) && later.text().contains("a, b"));
    later.assert_contains("Authentication is off");
    send(&node.client, "/tokens", "user=a+b", &[])
        .await
        .assert_status(400);
}

#[tokio::test]
async fn the_settings_page_documents_the_settings() {
    let node = TestNode::shared().await;
    let page = page(&node.client, "/settings").await;
    let slots = page
        .text()
        .split("id=\"setting-scheduler.slots\"")
        .nth(1)
        .unwrap();
    for said in [
        "Maximum number of statements that run at once on one Spark server.",
        "Default: 10.",
        "Allowed: a whole number from 1 to 100000.",
    ] {
        assert!(slots.contains(said), "{slots}");
    }
    let fixed = page
        .text()
        .split("id=\"setting-session.mode\"")
        .nth(1)
        .unwrap();
    let fixed = fixed.split("class=\"setting\"").next().unwrap();
    assert!(!fixed.contains("<input"), "{fixed}");
    let cleared = "scheduler.max-queued=&was.scheduler.max-queued=10000";
    send(&node.client, "/settings", cleared, &[])
        .await
        .assert_status(303);
}

#[tokio::test]
async fn console_pages_show_only_data_that_the_role_may_see() {
    let node = TestNode::with_users().await;
    let stranger = node.client.with_token(String::new());
    stranger
        .browse("/statements?state=failed")
        .await
        .assert_redirect("/login?next=%2Fstatements%3Fstate%3Dfailed");
    send(&stranger, "/login", "token=wrong", &[])
        .await
        .assert_status(401)
        .assert_contains("The login has failed.");

    let (ann, admin) = (&node.user("ann").await, &node.client);
    let viewer = &node.user_with_role("eve", "viewer").await;
    ann.submit("SELECT 'of ann'").await;
    admin.submit("SELECT 'of root'").await;
    page(ann, "/statements?state=running")
        .await
        .assert_contains("Across all users, 2 run, all of pool default");
    page(viewer, "/sql")
        .await
        .assert_contains("Viewers run nothing.");
    // Spark's own page shows what everybody does.
    for (user, sees_all, sees_spark) in [
        (ann, false, false),
        (admin, true, true),
        (viewer, true, false),
    ] {
        let list = page(user, "/statements").await;
        list.assert_contains("of ann");
        assert_eq!(list.text().contains("of root"), sees_all);
        for path in ["/sessions/default", "/statements/job-1"] {
            let link = r#"href="http://spark.example:4040""#;
            assert_eq!(
                page(user, path).await.text().contains(link),
                sees_spark,
                "{path}"
            );
        }
    }
    page(viewer, "/settings").await;
    admin
        .browse("/statements/job-2/result.csv")
        .await
        .assert_status(409);
}

#[tokio::test]
async fn the_live_stream_reports_changes() {
    use http_body_util::BodyExt as _;
    let node = TestNode::shared().await;
    let stream = request(
        Method::GET,
        "/console/live",
        &[("accept", "text/event-stream")],
        "",
    );
    let mut body = node.client.open(stream).await.into_body();
    let mut next = async || {
        let frame = tokio::time::timeout(Duration::from_secs(8), body.frame()).await;
        let frame = frame.expect("an event before the stream would send one anyway");
        String::from_utf8(frame.unwrap().unwrap().into_data().unwrap().to_vec()).unwrap()
    };
    assert_eq!(next().await, "event: change\ndata: now\n\n");
    node.client.submit("SELECT 1").await;
    assert_eq!(next().await, "event: change\ndata: now\n\n");
}

#[tokio::test]
async fn autocompletion_returns_504_if_spark_does_not_respond() {
    let node = TestNode::shared().await;
    let names = node.client.get("/sql/names?session=default&in=[]").await;
    names.assert_problem(504, "deadline-exceeded");
    assert_eq!(names.json["detail"], "Spark did not answer");
}

#[tokio::test]
async fn the_overview_stays_consistent_while_statements_are_submitted() {
    let node = TestNode::shared().await;

    let work = async {
        for job in 1..=100 {
            node.client.submit("SELECT 1").await;
            node.succeed_without_rows(job).await;
        }
    };
    let look = async {
        loop {
            let overview = page(&node.client, "/").await;
            let text = overview.text();
            let in_tile = text.contains("<dt>Running</dt><dd>1</dd>");
            assert_eq!(in_tile, text.contains("1 running and 0 waiting"), "{text}");
            assert_eq!(in_tile, text.contains("id=\"running\""), "{text}");
            assert!(
                text.contains("<dt>Sessions of clients</dt><dd>0<span class=\"muted\"> of 1000<"),
                "{text}"
            );
        }
    };
    tokio::select! {
        () = work => {}
        () = look => {}
    }
}

#[tokio::test]
async fn a_viewer_gets_only_the_classes_of_causes() {
    let node = TestNode::with_users().await;
    let ann = &node.user("ann").await;
    let viewer = &node.user_with_role("eve", "viewer").await;
    ann.submit("SELECT 1").await;
    let mut outcome = Finish::default();
    let error = outcome.error.insert(ErrorClass::ResultLost.error("failed"));
    error.causes.push(ErrorCause {
        r#type: "BadRecordException".to_owned(),
        message: "a hidden row".to_owned(),
    });
    node.end(1, StatementState::Failed, outcome).await;
    for (user, sees_message) in [(viewer, false), (ann, true), (&node.client, true)] {
        for answer in [
            page(user, "/statements/job-1").await,
            user.get("/api/v1/statements").await,
            user.get("/api/v1/statements/job-1").await,
            user.get("/api/v1/statements/job-1/events").await,
        ] {
            answer.assert_contains("BadRecordException");
            assert_eq!(answer.text().contains("a hidden row"), sees_message);
        }
    }
    node.stop().await;
}
