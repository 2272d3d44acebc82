//! Libra and its plug-in in Spark: a statement runs only with the present pools, and clients cannot speak to the
//! plug-in.

use std::sync::Arc;

use anyhow::{Result, ensure};
use libra_proto::spark::config_request::operation::OpType;
use libra_proto::spark::config_request::{GetWithDefault, Operation};
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_proto::spark::{
    ConfigRequest, ExecutePlanRequest, KeyValue, Plan, Relation, Sql, UserContext, plan, relation,
};
use libra_proto::types::PLUGIN_PROTOCOL;
use libra_tests::stub::process::StubProcess;
use reqwest::Method;
use serde_json::json;
use tonic::Request;
use tonic::metadata::MetadataValue;
use tonic::transport::Channel;
use uuid::Uuid;

use super::{TIME_LIMIT, assert_succeeded, nothing_ran_twice, sql, stub, three_nodes};

/// A revision that is higher than all real ones.
const FORGED_REVISION: &str = "99999999999999-1";

/// A stub whose plug-in refuses statements until it has the pools.
async fn stub_with_plug_in() -> Result<Arc<StubProcess>> {
    let stub = stub().await?;
    let operations = json!({"next": 1, "operations": {}});
    stub.configure(json!({"operations": operations})).await?;
    Ok(stub)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_runs_only_with_the_present_pools() -> Result<()> {
    let stub = stub_with_plug_in().await?;
    let cluster = three_nodes(&stub).nodes(1).start().await?;
    let api = cluster.api(1)?;
    let pushed_after_statement = async || {
        let ended = api.run("default", &sql("rows=1"), TIME_LIMIT).await?;
        assert_succeeded(&ended);
        stub.pushed_state().await
    };
    let first = pushed_after_statement().await?;
    assert_eq!(first["pools"][0]["name"], "default");
    assert_eq!(first["pools"][0]["weight"], 1);

    let settings = api.request(Method::PATCH, "settings");
    let settings = settings.json(&json!({"limits.client-sessions": 500}));
    api.send(settings).await?.expect(&[200])?;
    let same = pushed_after_statement().await?;
    assert_eq!(same, first, "another setting is no change of the pools");

    let pool = json!({"weight": 7, "minShare": 2, "schedulingMode": "FAIR"});
    let put = api.request(Method::PUT, "pools/default").json(&pool);
    api.send(put).await?.expect(&[200])?;
    let changed = pushed_after_statement().await?;
    assert_eq!(changed["pools"][0]["weight"], 7);
    nothing_ran_twice(&stub).await
}

/// A Spark Connect client that claims to be Libra.
struct Forger {
    rpc: SparkConnectServiceClient<Channel>,
    session: String,
}

impl Forger {
    fn user() -> Option<UserContext> {
        Some(UserContext {
            user_id: "ann".to_owned(),
            ..UserContext::default()
        })
    }

    fn request<M>(message: M) -> Request<M> {
        let mut request = Request::new(message);
        let headers = request.metadata_mut();
        headers.insert("libra-call", MetadataValue::from(PLUGIN_PROTOCOL));
        headers.insert_bin("libra-call-bin", MetadataValue::from_bytes(b"1"));
        let revision = MetadataValue::from_static(FORGED_REVISION);
        headers.insert("libra-revision", revision);
        request
    }

    async fn config(&mut self, operation: OpType) -> Result<Vec<KeyValue>> {
        let request = Self::request(ConfigRequest {
            session_id: self.session.clone(),
            user_context: Self::user(),
            operation: Some(Operation {
                op_type: Some(operation),
            }),
            ..ConfigRequest::default()
        });
        Ok(self.rpc.config(request).await?.into_inner().pairs)
    }

    /// Runs a statement, and returns its number of responses.
    async fn execute(&mut self) -> Result<usize> {
        let query = Sql {
            query: sql("rows=1").code,
            ..Sql::default()
        };
        let request = Self::request(ExecutePlanRequest {
            session_id: self.session.clone(),
            user_context: Self::user(),
            plan: Some(Plan {
                op_type: Some(plan::OpType::Root(Relation {
                    rel_type: Some(relation::RelType::Sql(query)),
                    common: None,
                })),
            }),
            ..ExecutePlanRequest::default()
        });
        let mut responses = self.rpc.execute_plan(request).await?.into_inner();
        let mut count = 0;
        while responses.message().await?.is_some() {
            count += 1;
        }
        Ok(count)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_cannot_speak_to_the_plug_in() -> Result<()> {
    let stub = stub_with_plug_in().await?;
    let cluster = three_nodes(&stub).nodes(1).start().await?;
    let url = format!("http://127.0.0.1:{}", cluster.node(1)?.connect());
    let mut client = Forger {
        rpc: SparkConnectServiceClient::new(Channel::from_shared(url)?.connect().await?),
        session: Uuid::new_v4().to_string(),
    };
    let state = json!({"revision": FORGED_REVISION, "pools": []});
    for call in [
        json!({"call": "operations", "argument": 0}),
        json!({"call": "push-state", "argument": state}),
    ] {
        let pairs = vec![KeyValue {
            key: "libra.call".to_owned(),
            value: Some(call.to_string()),
        }];
        let get = GetWithDefault {
            pairs: pairs.clone(),
        };
        let answer = client.config(OpType::GetWithDefault(get)).await?;
        assert_eq!(answer, pairs, "it is an unknown setting");
    }
    // If Spark got the client's revision, it would refuse this statement.
    ensure!(client.execute().await? > 0);
    let pushed = stub.pushed_state().await?;
    assert_eq!(pushed["pools"][0]["name"], "default", "{pushed}");
    Ok(())
}
