//! Reads and changes the settings of a session in Spark.

use std::collections::BTreeMap;

use libra_proto::spark::config_request::{GetAll, GetOption, Operation, Set, operation::OpType};
use libra_proto::spark::{ConfigRequest, ConfigResponse, KeyValue};
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::client::Rpc;
use super::error::{SparkError, SparkErrorKind};
use super::session::SparkSession;

/// The request header that tells the plug-in that the settings of a request are the operator's.
pub(super) const DEFAULTS_HEADER: &str = "libra-defaults";

/// Who has chosen the settings of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Author {
    Session,
    Operator,
}

impl SparkSession {
    /// Keeps the session alive in Spark, and checks that Spark was not restarted.
    pub async fn keep_alive(&self) -> Result<(), SparkError> {
        self.config_get(&["spark.app.id"]).await.map(drop)
    }

    /// Reads the settings `keys` from the Spark session, for Libra's own use. The returned map contains default
    /// values, but lacks keys that have no value.
    pub async fn config_get(&self, keys: &[&str]) -> Result<BTreeMap<String, String>, SparkError> {
        let keys = keys.iter().map(|key| (*key).to_owned()).collect();
        self.config(OpType::GetOption(GetOption { keys }), Author::Session)
            .await
            .map(values)
    }

    /// All settings that were set in the session or for its driver, without default values.
    pub async fn get_all(&self) -> Result<BTreeMap<String, String>, SparkError> {
        self.config(OpType::GetAll(GetAll { prefix: None }), Author::Session)
            .await
            .map(values)
    }

    /// Changes settings of the session.
    ///
    /// # Errors
    /// [`SparkErrorKind::Conf`] names the key that Spark refuses. The other keys may already be set.
    pub async fn config_set(&self, conf: &BTreeMap<String, String>) -> Result<(), SparkError> {
        self.set_as(conf, Author::Session).await
    }

    /// Like [`Self::config_set`], for the values of `spark.config`. The plug-in then allows them for all users, also for
    /// keys that are locked while authorization is on.
    ///
    /// # Errors
    /// As [`Self::config_set`].
    pub async fn config_set_defaults(
        &self,
        conf: &BTreeMap<String, String>,
    ) -> Result<(), SparkError> {
        self.set_as(conf, Author::Operator).await
    }

    async fn set_as(
        &self,
        conf: &BTreeMap<String, String>,
        author: Author,
    ) -> Result<(), SparkError> {
        if conf.is_empty() {
            return Ok(());
        }
        match self.config(set(conf), author).await {
            Ok(response) => {
                // For example, the plug-in says which settings it has ignored.
                for warning in response.warnings {
                    tracing::info!(warning, "Spark returned a warning for a session setting");
                }
                return Ok(());
            }
            Err(error) if error.kind == SparkErrorKind::Statement => {}
            Err(error) => return Err(error),
        }
        // Not every error names the refused key. So set the keys one by one, to find it.
        for (key, value) in conf {
            let one = BTreeMap::from([(key.clone(), value.clone())]);
            self.config(set(&one), author)
                .await
                .map_err(|error| error.for_conf(key))?;
        }
        Ok(())
    }

    async fn config(
        &self,
        operation: OpType,
        author: Author,
    ) -> Result<ConfigResponse, SparkError> {
        let message = ConfigRequest {
            session_id: self.session_id(),
            client_observed_server_side_session_id: self.server_side_session_id(),
            user_context: self.user_context(),
            operation: Some(Operation {
                op_type: Some(operation),
            }),
            client_type: self.client_type(),
        };
        let call = |mut rpc: Rpc, mut request: Request<ConfigRequest>| async move {
            if author == Author::Operator {
                let value = MetadataValue::from_static("1");
                request.metadata_mut().insert(DEFAULTS_HEADER, value);
            }
            rpc.config(request).await
        };
        self.unary("Config", message, call).await
    }
}

fn set(conf: &BTreeMap<String, String>) -> OpType {
    let pair = |(key, value): (&String, &String)| KeyValue {
        key: key.clone(),
        value: Some(value.clone()),
    };
    OpType::Set(Set {
        pairs: conf.iter().map(pair).collect(),
        silent: None,
    })
}

fn values(answer: ConfigResponse) -> BTreeMap<String, String> {
    answer
        .pairs
        .into_iter()
        .filter_map(|pair| Some((pair.key, pair.value?)))
        .collect()
}
