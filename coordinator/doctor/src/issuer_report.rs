//! The details of the health component `issuer`. All users can read them, so they have no settings of Spark's catalogs.

use std::collections::BTreeMap;

use libra_proto::admin::DiagnoseResponse;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The user in the tokens with which nodes try a catalog. It needs no permission there.
pub const TRIAL_USER: &str = "libra-doctor";

/// The state of one node's token issuer, as the node reports it to the doctor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct IssuerReport {
    pub url: String,
    /// The ids of the keys for tokens. The first one signs.
    pub signing_keys: Vec<String>,
    /// The ids of the keys for tickets. The first one signs.
    pub ticket_keys: Vec<String>,
    /// Why a key file could not be read again.
    pub file_problem: Option<String>,
    /// Why the node does not find its public key at `url`.
    pub url_problem: Option<String>,
    /// Whether anybody but a coordinator has fetched the public keys since the node started.
    pub were_keys_fetched: bool,
    /// True if the node refuses all tickets, because users log in but privileges are not enforced.
    pub lacks_authorization: bool,
    /// The audience of each catalog with `identity: user`.
    pub audiences: BTreeMap<String, String>,
    /// The last trial of each of these catalogs; none shortly after a start or a change of keys.
    pub trials: BTreeMap<String, Trial>,
}

/// What happened when a node sent a token to a catalog.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Trial {
    /// The catalog accepts all signing keys.
    Accepted,
    /// It accepts the first key, but not the one with this id.
    LacksKey(String),
    /// It accepts only tokens that are valid long before and after now.
    WrongClock,
    /// It refuses the token, and says that this is the reason.
    WrongAudience,
    WrongIssuer,
    /// It refuses the token without a reason.
    Refused,
    /// It answers with this status, which says nothing about the token.
    Status(u16),
    Unreachable,
    UnknownAddress,
    /// The identity provider refuses Libra's token.
    ExchangeRefused(String),
    /// The exchange fails for all users.
    ExchangeFailed(String),
    /// The catalog refuses the token of the identity provider.
    ExchangedTokenRefused,
}

impl Trial {
    /// Whether the trial shows that statements in this catalog fail.
    pub fn is_failure(&self) -> bool {
        matches!(
            self,
            Self::WrongClock
                | Self::WrongAudience
                | Self::WrongIssuer
                | Self::Refused
                | Self::ExchangeFailed(_)
                | Self::ExchangedTokenRefused
        )
    }
}

impl IssuerReport {
    /// The name of the health component.
    pub const COMPONENT: &str = "issuer";

    /// The report as the details of the health component.
    pub fn details(&self) -> BTreeMap<String, Value> {
        serde_json::to_value(self)
            .and_then(serde_json::from_value)
            .unwrap_or_default()
    }

    /// The report in a node's diagnosis; empty if the node is no issuer.
    pub(crate) fn of(diagnosis: &DiagnoseResponse) -> Self {
        let component = diagnosis
            .components
            .iter()
            .filter(|it| it.name == Self::COMPONENT);
        let details: Map<_, _> = component
            .flat_map(|it| &it.details)
            .filter_map(|(name, json)| Some((name.clone(), serde_json::from_str(json).ok()?)))
            .collect();
        serde_json::from_value(details.into()).unwrap_or_default()
    }
}
