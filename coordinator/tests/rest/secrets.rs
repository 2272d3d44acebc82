//! Secrets in requests must not appear in any response.

use serde_json::json;

use crate::rest::node::TestNode;

const SECRET: &str = "hunter2";

#[tokio::test]
async fn secrets_in_sql_are_hidden_from_responses_and_search() {
    let node = TestNode::shared().await;
    let statements = [
        format!("SET spark.hadoop.fs.s3a.secret.key={SECRET}"),
        format!("CREATE TABLE t USING jdbc OPTIONS (url 'x', password '{SECRET}')"),
        format!("SELECT * FROM csv.`https://a.example/b?sig={SECRET}`"),
    ];
    for code in &statements {
        let job = node.client.submit(code).await;
        node.client.statement(job).await.assert_lacks(SECRET);
        node.succeed_without_rows(job).await;
    }
    for _ in 0..2 {
        for path in [
            "/api/v1/statements",
            "/statements",
            "/sql",
            "/sql?job=job-1",
            "/statements/job-2",
        ] {
            let shown = node.client.browse(path).await;
            assert_eq!(shown.status, 200, "{path}");
            shown.assert_lacks(SECRET);
        }
        // A search for a part of a secret finds nothing, so that nobody can guess the secret.
        for (text, found) in [("hunter", 0), ("fs.s3a.secret.key", 1)] {
            let path = format!("/api/v1/statements?text={text}");
            let list = node.client.get(&path).await.json;
            assert_eq!(
                list["statements"].as_array().unwrap().len(),
                found,
                "{text}"
            );
        }
        // Repeat all checks with the statements in the history.
        node.retire_all().await;
    }
}

#[tokio::test]
async fn secrets_of_a_session_are_not_shown() {
    let node = TestNode::isolated().await;
    let conf = json!({
        "fs.azure.account.key.acct.dfs.core.windows.net": SECRET,
        "fs.gs.auth.service.account.private.key": SECRET,
        "spark.sql.ansi.enabled": "true",
    });
    let body = json!({ "sessionId": "a", "conf": conf }).to_string();
    let made = node.client.post("/api/v1/sessions", &body).await;
    made.assert_status(201);
    assert_eq!(made.json["conf"]["spark.sql.ansi.enabled"], "true");
    made.assert_lacks(SECRET);
    let wrong = json!({ "conf": { "spark.driver.password": SECRET } }).to_string();
    let refused = node.client.post("/api/v1/sessions", &wrong).await;
    refused.assert_problem(400, "invalid-request");
    refused.assert_lacks(SECRET);
}
