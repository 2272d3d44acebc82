//! Converts the requests of the operators' API to calls of the service.

use std::str::FromStr;

use futures::{Stream, StreamExt};
use libra_middleware::Failure;
use libra_proto::admin::{StatementFilter as FilterMessage, *};
use libra_proto::events::EventKind;
use libra_proto::registry::{GrantChange, PoolRecord};
use libra_proto::types::Naming;
use libra_proto::types::{InvalidId, NodeId};
use libra_service::{
    Allowed, Caller, FieldChanges, GrantFilter, OtherSettings, ServiceError, SessionFilter,
    StatementFilter, parse_grants,
};
use tonic::Status;

use super::call::Call;
use super::forward::Client;
use super::{AdminService, Services, responses};

const DEFAULT_PAGE_SIZE: usize = 100;
const MAX_PAGE_SIZE: usize = 1_000;
/// Maximum number of statements that one call cancels, if the request sets no limit.
const DEFAULT_CANCEL_LIMIT: usize = 1_000;
const MAX_CANCEL_LIMIT: usize = 10_000;

fn invalid(field: &str, value: impl ToString, allowed: impl Into<Allowed>) -> Failure {
    ServiceError::invalid(field, value.to_string(), allowed).into()
}

pub(super) fn id<T: FromStr<Err = InvalidId>>(field: &str, text: &str) -> Result<T, Failure> {
    let id = text.parse();
    id.map_err(|error: InvalidId| invalid(field, text, error.allowed))
}

/// Parses an optional id. An empty text means no id.
fn id_opt<T: FromStr<Err = InvalidId>>(field: &str, text: &str) -> Result<Option<T>, Failure> {
    (!text.is_empty()).then(|| id(field, text)).transpose()
}

fn text_opt(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

pub(super) fn node(id: u64) -> Result<NodeId, Failure> {
    node_opt(id).ok_or_else(|| invalid("node_id", id, "a number from 1"))
}

pub(super) fn node_opt(id: u64) -> Option<NodeId> {
    (id != 0).then_some(NodeId(id))
}

/// Returns the maximum number of entries in the response: the request's `limit`, or `default` if the limit is 0. A
/// limit above `max` is invalid.
fn limit_of(requested: u32, default: usize, max: usize) -> Result<usize, Failure> {
    match requested as usize {
        0 => Ok(default),
        size if size <= max => Ok(size),
        size => Err(invalid("limit", size, format!("at most {max}"))),
    }
}

pub(super) fn page_size(requested: u32) -> Result<usize, Failure> {
    limit_of(requested, DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE)
}

/// Converts the numbers of a protobuf enum. 0 (unspecified) is invalid.
fn enum_values<E>(field: &str, numbers: &[i32], what: &str) -> Result<Vec<E>, Failure>
where
    E: TryFrom<i32> + Default + PartialEq,
{
    let value = |number: &i32| {
        let value = E::try_from(*number).ok();
        let value = value.filter(|value| *value != E::default());
        value.ok_or_else(|| invalid(field, number, what))
    };
    numbers.iter().map(value).collect()
}

fn filter_of(message: FilterMessage) -> Result<StatementFilter, Failure> {
    let filter = StatementFilter::try_from(message);
    filter.map_err(|error| ServiceError::invalid_fields(vec![error]).into())
}

pub(super) async fn set_paused(
    services: &Services,
    caller: &Caller,
    name: &str,
    paused: bool,
) -> Result<PausePoolResponse, Failure> {
    let (pool, changed) = services
        .pools
        .pause_pool(caller, &id("name", name)?, paused)
        .await?;
    let pool = Some(responses::pool(pool));
    Ok(PausePoolResponse { pool, changed })
}

impl AdminService {
    /// Returns the cluster's status from the leader, which knows the most. If the leader does not respond, returns
    /// this node's view.
    pub(super) async fn cluster_status(
        &self,
        call: &Call,
        request: ClusterStatusRequest,
    ) -> Result<ClusterStatusResponse, Failure> {
        if !request.local
            && let Some(leader) = self.other_leader(call)
        {
            let send =
                |mut client: Client, message| async move { client.cluster_status(message).await };
            match self.forward(call, leader, request, send).await {
                Ok(answer) => return Ok(answer),
                Err(problem) => tracing::debug!(?problem, "cannot get the status from the leader"),
            }
        }
        let mut status = self.services.cluster.cluster();
        if request.with_state_hash {
            call.caller().may_observe()?;
            (status.applied_index, status.state_hash) = self.services.cluster.state_hash().await?;
        }
        Ok(status)
    }

    pub(super) async fn gather_facts(
        &self,
        caller: &Caller,
        _: GatherFactsRequest,
    ) -> Result<GatherFactsResponse, Failure> {
        Ok(self
            .services
            .cluster
            .gather_facts(caller, &self.peers)
            .await?)
    }

    pub(super) async fn list_sessions(
        &self,
        caller: &Caller,
        request: ListSessionsRequest,
    ) -> Result<ListSessionsResponse, Failure> {
        let limit = page_size(request.limit)?;
        let after = id_opt("after", &request.after)?;
        let filter = SessionFilter {
            states: enum_values::<SessionState>("states", &request.states, "a session state")?,
            owner: node_opt(request.owner_node),
            user: text_opt(request.user),
            server: text_opt(request.server),
        };
        let listing = self
            .services
            .sessions
            .sessions(caller, &filter, after.as_ref(), limit);
        let page = listing.await?;
        Ok(ListSessionsResponse {
            sessions: page.sessions.into_iter().map(responses::session).collect(),
            total: page.total as u64,
            next: page.next.unwrap_or_default(),
        })
    }

    pub(super) async fn get_session(
        &self,
        caller: &Caller,
        request: GetSessionRequest,
    ) -> Result<GetSessionResponse, Failure> {
        let id = id("session_id", &request.session_id)?;
        let session = self.services.sessions.session(caller, &id).await?;
        let active = self
            .services
            .statements
            .active_statements(caller, &id)
            .await?;
        let active = active.iter();
        Ok(GetSessionResponse {
            session: Some(responses::session(session)),
            active_statements: active
                .map(|it| responses::statement_in_list(&self.services, it))
                .collect(),
        })
    }

    pub(super) async fn close_session(
        &self,
        caller: &Caller,
        request: CloseSessionRequest,
    ) -> Result<CloseSessionResponse, Failure> {
        let id = id("session_id", &request.session_id)?;
        self.services
            .sessions
            .close_session_of_user(caller, &id)
            .await?;
        let session = self.services.sessions.session(caller, &id).await?;
        let session = Some(responses::session(session));
        Ok(CloseSessionResponse { session })
    }

    pub(super) async fn move_session(
        &self,
        caller: &Caller,
        request: MoveSessionRequest,
    ) -> Result<MoveSessionResponse, Failure> {
        let id = id("session_id", &request.session_id)?;
        let epoch = (request.epoch != 0).then_some(request.epoch);
        let to = node_opt(request.to_node);
        let moved = self
            .services
            .sessions
            .move_session(caller, &id, epoch, to)
            .await?;
        Ok(MoveSessionResponse {
            moved: moved.moved,
            session: Some(responses::session(moved.session)),
            from_node: moved.from.0,
        })
    }

    pub(super) async fn list_statements(
        &self,
        caller: &Caller,
        request: ListStatementsRequest,
    ) -> Result<ListStatementsResponse, Failure> {
        let limit = page_size(request.limit)?;
        let after = id_opt("after", &request.after)?;
        let filter = filter_of(request.filter.unwrap_or_default())?;
        let page = self
            .services
            .statements
            .statements(caller, &filter, after, limit)
            .await?;
        let batches = self
            .services
            .batches
            .batches_with_table(caller, &filter, after.is_none(), limit)
            .await?;
        let statements = page.statements.iter();
        Ok(ListStatementsResponse {
            more_batches: batches.next.is_some(),
            batches: batches.batches.into_iter().map(Into::into).collect(),
            statements: statements
                .map(|it| responses::statement_in_list(&self.services, it))
                .collect(),
            next: page.next.map(|job| job.to_string()).unwrap_or_default(),
        })
    }

    pub(super) async fn get_statement(
        &self,
        caller: &Caller,
        request: GetStatementRequest,
    ) -> Result<GetStatementResponse, Failure> {
        let job = id("job_id", &request.job_id)?;
        let statement = self
            .services
            .statements
            .statement(caller, job, None)
            .await?;
        let statement = Some(responses::statement(&self.services, &statement));
        Ok(GetStatementResponse { statement })
    }

    pub(super) async fn cancel_statements(
        &self,
        caller: &Caller,
        request: CancelStatementsRequest,
    ) -> Result<CancelStatementsResponse, Failure> {
        let limit = limit_of(request.limit, DEFAULT_CANCEL_LIMIT, MAX_CANCEL_LIMIT)?;
        let filter = request.filter.unwrap_or_default();
        if request.all == (filter != FilterMessage::default()) {
            let allowed = "a filter, or `all` without a filter";
            return Err(invalid("filter", "", allowed));
        }
        let filter = filter_of(filter)?;
        Ok(self
            .services
            .statements
            .cancel_statements(caller, &filter, limit, request.dry_run, &request.reason)
            .await?)
    }

    pub(super) async fn list_pools(
        &self,
        caller: &Caller,
        ListPoolsRequest {}: ListPoolsRequest,
    ) -> Result<ListPoolsResponse, Failure> {
        let pools = self.services.pools.pools(caller).await?;
        let pools = pools.into_iter().map(responses::pool).collect();
        Ok(ListPoolsResponse { pools })
    }

    pub(super) async fn set_pool(
        &self,
        caller: &Caller,
        request: SetPoolRequest,
    ) -> Result<tonic::Response<SetPoolResponse>, Failure> {
        let name = id("name", &request.name)?;
        let mut change = FieldChanges::from_texts::<PoolRecord>(request.settings);
        if !request.config.is_empty() || !request.remove_config.is_empty() {
            let mut pools = self.services.pools.pools(caller).await?.into_iter();
            let present = pools.find(|it| it.record.name == request.name);
            let mut config = present.map(|it| it.record.conf).unwrap_or_default();
            for key in &request.remove_config {
                if config.remove(key).is_none() {
                    return Err(invalid("removeConfig", key, "a key of the pool's `config`"));
                }
            }
            config.extend(request.config);
            change = change.with("config", config);
        }
        let (pool, made) = self.services.pools.put_pool(caller, &name, &change).await?;
        // A header can have only ASCII.
        let warning = pool
            .warning
            .as_ref()
            .map(|it| it.replace(|it: char| !it.is_ascii(), "?"));
        let pool = Some(responses::pool(pool));
        let mut response = tonic::Response::new(SetPoolResponse { pool, made });
        if let Some(warning) = warning.and_then(|it| it.parse().ok()) {
            response.metadata_mut().insert("libra-warning", warning);
        }
        Ok(response)
    }

    pub(super) async fn set_server_group(
        &self,
        caller: &Caller,
        request: SetServerGroupRequest,
    ) -> Result<SetServerGroupResponse, Failure> {
        let name = id("name", &request.name)?;
        if request.settings.contains_key("config") {
            return Err(invalid(
                "settings",
                "config",
                "Spark settings only in the field `config`",
            ));
        }
        let given = FieldChanges::from_texts::<ServerGroupSettings>(request.settings)
            .with("config", request.config);
        let others = OtherSettings::KeepExcept(&request.remove_config);
        Ok(self
            .services
            .servers
            .put_server_group(caller, &name, &given, others)
            .await?)
    }

    pub(super) async fn list_guarantees(
        &self,
        caller: &Caller,
        request: ListGuaranteesRequest,
    ) -> Result<ListGuaranteesResponse, Failure> {
        let mut guarantees = self.services.servers.guarantees(caller).await?;
        if request.check_views {
            guarantees.extend(self.services.privileges.views_at_risk(caller).await?);
        }
        Ok(ListGuaranteesResponse { guarantees })
    }

    pub(super) async fn list_grants(
        &self,
        caller: &Caller,
        request: ListGrantsRequest,
    ) -> Result<ListGrantsResponse, Failure> {
        let filter = GrantFilter {
            missing: request.missing,
            user: request.user.as_deref(),
            object: request.object.as_deref().map(|it| (it, Naming::Sql)),
        };
        let grants = self.services.privileges.grants(caller, filter).await?;
        let grants = grants.into_iter().map(|it| it.view(Naming::Sql)).collect();
        Ok(ListGrantsResponse { grants })
    }

    pub(super) async fn change_grants(
        &self,
        caller: &Caller,
        request: ChangeGrantsRequest,
    ) -> Result<ChangeGrantsResponse, Failure> {
        let mut grants = Vec::new();
        for privilege in &request.privileges {
            for to in &request.to {
                grants.extend(parse_grants(privilege, &request.on, to, Naming::Sql)?);
            }
        }
        let change = match request.revoke {
            true => GrantChange::Revoke,
            false => GrantChange::Grant,
        };
        let outcome = self
            .services
            .privileges
            .change_privileges(caller, grants, change)
            .await?;
        Ok(ChangeGrantsResponse {
            changed: outcome.changed,
            warnings: outcome.warnings,
        })
    }

    pub(super) async fn change_settings(
        &self,
        caller: &Caller,
        request: ChangeSettingsRequest,
    ) -> Result<ChangeSettingsResponse, Failure> {
        let changes = request.changes.into_iter();
        let changes: Vec<_> = changes.map(|change| (change.name, change.value)).collect();
        let changing = self.services.cluster.change_settings(caller, &changes);
        let (settings, changed) = changing.await?;
        Ok(ChangeSettingsResponse { settings, changed })
    }

    pub(super) async fn watch_events(
        &self,
        caller: &Caller,
        request: WatchEventsRequest,
    ) -> Result<impl Stream<Item = Result<WatchEventsResponse, ServiceError>> + Send + use<>, Failure>
    {
        enum_values::<EventKind>("kinds", &request.kinds, "an event kind")?;
        let reader = self.services.cluster.watch_events(caller, request).await?;
        Ok(futures::stream::try_unfold(
            reader,
            |mut reader| async move {
                reader
                    .next()
                    .await
                    .map(|next| next.map(|message| (message, reader)))
            },
        ))
    }

    pub(super) async fn backup(
        &self,
        caller: &Caller,
        request: BackupRequest,
    ) -> Result<impl Stream<Item = Result<BackupResponse, ServiceError>> + Send + use<>, Failure>
    {
        let parts = self.services.cluster.backup(caller, request).await?;
        Ok(parts.map(|part| part.map(|part| BackupResponse { part: Some(part) })))
    }

    pub(super) async fn restore(
        &self,
        caller: &Caller,
        messages: impl Stream<Item = Result<RestoreRequest, Status>> + Send + Unpin,
    ) -> Result<RestoreResponse, Failure> {
        let mut parts = messages.map(|message| match message {
            Ok(message) => Ok(message.part),
            Err(status) => Err(Failure::Status(Box::new(status))),
        });
        let first = parts.next().await.transpose()?.flatten();
        let Some(restore_request::Part::Start(start)) = first else {
            return Err(invalid("part", "data", "`start` first"));
        };
        let bytes = parts.map(|part| match part? {
            Some(restore_request::Part::Data(bytes)) => Ok(bytes),
            _ => Err(invalid("part", "start", "`data` after the first")),
        });
        self.services.cluster.restore(caller, start, bytes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_size_has_a_default_and_a_maximum() {
        assert_eq!(page_size(0).unwrap(), DEFAULT_PAGE_SIZE);
        assert_eq!(page_size(1_000).unwrap(), 1_000);
        assert!(page_size(1_001).is_err());
    }

    #[test]
    fn an_invalid_filter_is_rejected_with_the_field_name() {
        let filter = FilterMessage::default;
        for (filter, field) in [
            (
                FilterMessage {
                    job_ids: vec!["17".to_owned()],
                    ..filter()
                },
                "filter.job_ids",
            ),
            (
                FilterMessage {
                    states: vec![0],
                    ..filter()
                },
                "filter.states",
            ),
            (
                FilterMessage {
                    session_id: "a b".to_owned(),
                    ..filter()
                },
                "filter.session_id",
            ),
        ] {
            let problem = filter_of(filter).unwrap_err();
            assert!(format!("{problem:?}").contains(field), "{problem:?}");
        }
    }
}
