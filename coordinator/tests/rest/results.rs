//! Results as JSON pages, CSV and Arrow. Repeated requests must return the same bytes.

use arrow_ipc::reader::StreamReader;
use serde_json::json;

use crate::rest::node::TestNode;

const RESULT: &str = "/api/v1/sessions/default/statements/job-1/result";
const ARROW: &str = "application/vnd.apache.arrow.stream";

async fn with_result() -> TestNode {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    let big = i64::MAX;
    node.succeed_with(
        1,
        &[(&[1, big], &[Some("a,\"b\""), None]), (&[3], &[Some("")])],
    )
    .await;
    node
}

#[tokio::test]
async fn json_results_are_paged_by_offset_and_limit() {
    let node = with_result().await;
    let client = &node.client;
    let all = client.get(RESULT).await;
    assert_eq!(all.header("content-type"), "application/json");
    all.assert_has(json!({ "jobId": "job-1", "offset": 0 }))
        .assert_contains("9223372036854775807");
    assert_eq!(all.json["rows"].as_array().unwrap().len(), 3);
    assert_eq!(client.get(RESULT).await.bytes, all.bytes);
    let page = client.get(&format!("{RESULT}?offset=1&limit=1")).await.json;
    assert_eq!(page["rows"], json!([[i64::MAX, null]]));
    assert_eq!(page["next"], 2);
    let last = client
        .get(&format!("{RESULT}?offset=2&limit=10"))
        .await
        .json;
    assert_eq!(last["rows"], json!([[3, ""]]));
    assert!(last.get("next").is_none());
    client
        .get(&format!("{RESULT}?offset=99"))
        .await
        .assert_status(200)
        .assert_has(json!({ "rows": [] }));
    let text = client
        .get(&format!("{RESULT}?bigint=string&limit=2"))
        .await
        .json;
    assert_eq!(text["rows"][1][0], "9223372036854775807");
}

#[tokio::test]
async fn csv_results_distinguish_null_from_an_empty_string() {
    let node = with_result().await;
    let csv = [("accept", "text/csv")];
    let all = node.client.get_with(RESULT, &csv).await;
    assert!(all.header("content-type").starts_with("text/csv"));
    let text = "id,name\r\n1,\"a,\"\"b\"\"\"\r\n9223372036854775807,\r\n3,\"\"\r\n";
    assert_eq!(all.text(), text);
    let part = node
        .client
        .get_with(&format!("{RESULT}?offset=2&limit=1"), &csv)
        .await;
    assert_eq!(part.text(), "id,name\r\n3,\"\"\r\n");
}

#[tokio::test]
async fn ndjson_results_have_a_schema_line_followed_by_rows() {
    let node = with_result().await;
    let path = format!("{RESULT}?offset=1&limit=1");
    let accept = [("accept", "application/x-ndjson")];
    let part = node.client.get_with(&path, &accept).await;
    assert_eq!(part.header("content-type"), "application/x-ndjson");
    let text = part.text();
    let (columns, rows) = text.split_once('\n').unwrap();
    let columns: serde_json::Value = serde_json::from_str(columns).unwrap();
    assert_eq!(columns[1]["name"], "name");
    assert_eq!(rows, "[9223372036854775807,null]\n");
}

#[tokio::test]
async fn arrow_results_are_one_stream_of_the_original_batches() {
    let node = with_result().await;
    let accept = [("accept", ARROW)];
    let answer = node.client.get_with(RESULT, &accept).await;
    assert_eq!(answer.header("content-type"), ARROW);
    assert_eq!(answer.header("libra-row-count"), "3");
    let reader = StreamReader::try_new(answer.bytes.as_slice(), None).unwrap();
    let rows: Vec<usize> = reader.map(|batch| batch.unwrap().num_rows()).collect();
    assert_eq!(rows, [2, 1], "Spark's batches as they came");
    assert_eq!(
        node.client.get_with(RESULT, &accept).await.bytes,
        answer.bytes
    );
    node.client
        .get_with(&format!("{RESULT}?offset=1"), &accept)
        .await
        .assert_problem(400, "invalid-request");
}

#[tokio::test]
async fn a_ddl_statement_has_an_empty_result_in_every_format() {
    let node = TestNode::shared().await;
    node.client.submit("CREATE TABLE t (a INT)").await;
    node.succeed_without_rows(1).await;
    let json = node.client.get(RESULT).await.json;
    assert_eq!((&json["schema"], &json["rows"]), (&json!([]), &json!([])));
    let csv = node
        .client
        .get_with(RESULT, &[("accept", "text/csv")])
        .await;
    assert_eq!((csv.status.as_u16(), csv.text()), (200, ""));
    let arrow = node.client.get_with(RESULT, &[("accept", ARROW)]).await;
    let mut reader = StreamReader::try_new(arrow.bytes.as_slice(), None).unwrap();
    assert!(reader.next().is_none());
}

#[tokio::test]
async fn gzip_applies_to_json_and_csv_but_not_arrow() {
    let node = TestNode::shared().await;
    node.client.submit("SELECT 1").await;
    let ids: Vec<i64> = (0..500).collect();
    node.succeed_with(1, &[(&ids, &vec![Some("name"); 500])])
        .await;
    for (accept, encoding) in [
        ("application/json", "gzip"),
        ("text/csv", "gzip"),
        (ARROW, ""),
    ] {
        let headers = [("accept", accept), ("accept-encoding", "gzip")];
        let answer = node.client.get_with(RESULT, &headers).await;
        assert_eq!(answer.header("content-encoding"), encoding, "{accept}");
    }
    let plain = node.client.get(RESULT).await;
    assert_eq!(plain.header("content-encoding"), "");
}
