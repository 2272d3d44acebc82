//! The gRPC service: authenticates each call, and runs it here or on another node before its deadline.

use std::pin::Pin;

use futures::Stream;
use libra_proto::admin::admin_server::Admin;
use libra_proto::admin::*;
use tonic::{Request, Response, Status, Streaming};

use super::AdminService;
use super::call::{Call, CallKind, RequiredRole};
use super::forward::Client;
use super::requests::{id, node, node_opt, page_size, set_paused};

/// The response of a streaming call.
type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Answers a call here, or forwards it to the node that must answer it. `here` compiles no gRPC client for the call.
macro_rules! route {
    (here, $service:ident, $call:ident, $name:ident($request:ident), $answer:expr) => {
        $answer
    };
    (leader, $service:ident, $call:ident, $name:ident($request:ident), $answer:expr) => {
        route!(
            $service.other_leader(&$call),
            $service,
            $call,
            $name($request),
            $answer
        )
    };
    (node, $service:ident, $call:ident, $name:ident($request:ident), $answer:expr) => {
        route!(
            $service.other_node($request.node_id),
            $service,
            $call,
            $name($request),
            $answer
        )
    };
    ($other_node:expr, $service:ident, $call:ident, $name:ident($request:ident), $answer:expr) => {
        match $other_node {
            None => $answer,
            Some(node) => {
                let send = |mut client: Client, request| async move { client.$name(request).await };
                $service.forward(&$call, node, $request, send).await
            }
        }
    };
}

/// The result of a call: the expression of its row, or else the method of [`AdminService`] with the call's name.
macro_rules! answer {
    ($method:expr) => {
        $method.await
    };
    ($method:expr, $row:expr) => {
        Ok($row)
    };
}

/// Implements the gRPC service from a table. Each row is a call: the node that answers it, whether it changes
/// something, and the role that the caller needs. A short answer follows after `=`, and can use the three variables that
/// are named before the table. Calls that do not fit into the table follow as functions.
macro_rules! calls {
    (
        |$service:ident, $caller:ident, $message:ident|
        { $($place:ident $kind:ident $role:ident $name:ident($request:ty) -> $response:ty $(= $answer:expr)?;)+ }
        $($streaming:tt)+
    ) => {
        #[tonic::async_trait]
        impl Admin for AdminService {
            $(async fn $name(
                &self,
                request: Request<$request>,
            ) -> Result<Response<$response>, Status> {
                let name = concat!("Admin/", stringify!($name));
                let call = Call::of(&self.middleware, name, CallKind::$kind, RequiredRole::$role, &request).await?;
                let ($caller, $message) = (call.caller(), request.into_inner());
                // Some rows do not use the request.
                let _ = &$message;
                let work = async {
                    route!($place, self, call, $name($message), answer!(self.$name($caller, $message) $(, {
                        let $service = &self.services;
                        $answer
                    })?))
                };
                Ok(Response::new(call.run(work).await?))
            })+
            $($streaming)+
        }
    };
}

calls! {
    |services, caller, request| {
        here Changes Admin add_node(AddNodeRequest) -> ChangeMembersResponse =
            services.cluster.add_node(caller, node(request.node_id)?, request.address).await?;
        here Changes Admin promote_node(PromoteNodeRequest) -> ChangeMembersResponse =
            services.cluster.promote_node(caller, node(request.node_id)?).await?;
        here Changes Admin remove_node(RemoveNodeRequest) -> ChangeMembersResponse =
            services.cluster.remove_node(caller, node(request.node_id)?).await?;
        leader Changes Admin transfer_leadership(TransferLeadershipRequest) -> TransferLeadershipResponse =
            services.cluster.transfer_leadership(caller, node_opt(request.to_node)).await?;
        leader Changes Admin drain_node(DrainNodeRequest) -> DrainNodeResponse =
            services.cluster.drain_node(caller, node(request.node_id)?).await?;
        here Changes Admin undrain_node(UndrainNodeRequest) -> UndrainNodeResponse =
            UndrainNodeResponse { changed: services.cluster.undrain_node(caller, node(request.node_id)?).await? };
        node Changes Admin trigger_snapshot(TriggerSnapshotRequest) -> TriggerSnapshotResponse =
            services.cluster.take_snapshot(caller).await?;
        node Diagnoses Observer diagnose(DiagnoseRequest) -> DiagnoseResponse =
            services.cluster.diagnose(caller).await?;
        here Diagnoses Observer gather_facts(GatherFactsRequest) -> GatherFactsResponse;
        here Reads User list_sessions(ListSessionsRequest) -> ListSessionsResponse;
        here Reads User get_session(GetSessionRequest) -> GetSessionResponse;
        here Changes Admin move_session(MoveSessionRequest) -> MoveSessionResponse;
        here Changes Admin rebalance_sessions(RebalanceSessionsRequest) -> RebalanceSessionsResponse =
            RebalanceSessionsResponse { moves: services.sessions.rebalance_sessions(caller, page_size(request.limit)?).await? };
        here Changes User close_session(CloseSessionRequest) -> CloseSessionResponse;
        here Reads User list_statements(ListStatementsRequest) -> ListStatementsResponse;
        here Reads UserOrExpired get_statement(GetStatementRequest) -> GetStatementResponse;
        here Changes UserOrExpired cancel_statements(CancelStatementsRequest) -> CancelStatementsResponse;
        here Reads User list_pools(ListPoolsRequest) -> ListPoolsResponse;
        here Changes Admin remove_pool(RemovePoolRequest) -> RemovePoolResponse =
            services.pools.delete_pool(caller, &id("name", &request.name)?).await.map(|()| RemovePoolResponse {})?;
        here Changes Admin pause_pool(PausePoolRequest) -> PausePoolResponse =
            set_paused(services, caller, &request.name, true).await?;
        here Changes Admin resume_pool(ResumePoolRequest) -> PausePoolResponse =
            set_paused(services, caller, &request.name, false).await?;
        here Reads Observer list_server_groups(ListServerGroupsRequest) -> ListServerGroupsResponse =
            ListServerGroupsResponse { server_groups: services.servers.server_groups(caller).await? };
        here Reads Observer get_server_group(GetServerGroupRequest) -> GetServerGroupResponse =
            GetServerGroupResponse { server_group: Some(services.servers.server_group(caller, &id("name", &request.name)?).await?) };
        here Changes Admin set_server_group(SetServerGroupRequest) -> SetServerGroupResponse;
        here Changes Admin replace_servers(ReplaceServersRequest) -> ReplaceServersResponse =
            services.servers.replace_servers(caller, &id("name", &request.name)?, request.force).await?;
        here Changes Admin remove_server_group(RemoveServerGroupRequest) -> RemoveServerGroupResponse =
            RemoveServerGroupResponse { changed: services.servers.remove_server_group(caller, &id("name", &request.name)?).await? };
        here Reads Observer list_servers(ListServersRequest) -> ListServersResponse =
            ListServersResponse { servers: services.servers.servers(caller).await? };
        here Changes Admin add_server(AddServerRequest) -> ChangeServerResponse =
            services.servers.add_server(caller, request).await?;
        here Changes Admin change_server(ChangeServerRequest) -> ChangeServerResponse =
            services.servers.change_server(caller, request).await?;
        here Changes Admin remove_server(RemoveServerRequest) -> RemoveServerResponse =
            services.servers.remove_server(caller, request).await?;
        here Diagnoses Observer list_guarantees(ListGuaranteesRequest) -> ListGuaranteesResponse;
        here Reads Observer list_locks(ListLocksRequest) -> ListLocksResponse =
            ListLocksResponse { locks: services.servers.locks(caller).await? };
        here Changes Admin release_locks(ReleaseLocksRequest) -> ReleaseLocksResponse =
            ReleaseLocksResponse { changed: services.servers.release_locks(caller, &request.owner).await? };
        here Changes Admin accept_incomplete_table(AcceptIncompleteTableRequest) -> AcceptIncompleteTableResponse =
            AcceptIncompleteTableResponse {
                changed: services.servers.accept_incomplete_table(caller, &request.directory).await?,
            };
        here Reads Admin list_tokens(ListTokensRequest) -> ListTokensResponse =
            ListTokensResponse { tokens: services.users.tokens(caller).await? };
        here Changes Admin create_token(CreateTokenRequest) -> CreateTokenResponse;
        here Changes Admin revoke_token(RevokeTokenRequest) -> RevokeTokenResponse =
            services.users.revoke_token(caller, &request.id).await?;
        here Reads Observer list_users(ListUsersRequest) -> ListUsersResponse =
            ListUsersResponse { users: services.users.users(caller).await? };
        here Reads User get_user(GetUserRequest) -> GetUserResponse =
            services.users.user(caller, &request.name).await?;
        here Changes Admin disable_user(DisableUserRequest) -> ChangeUserResponse =
            services.users.disable_user(caller, &request.name, request.force).await?;
        here Changes Admin enable_user(EnableUserRequest) -> ChangeUserResponse =
            services.users.enable_user(caller, &request.name).await?;
        here Changes Admin reassign_owned(ReassignOwnedRequest) -> ReassignOwnedResponse =
            services.privileges.reassign_owned(caller, &request.from, &request.to).await?;
        here Reads Observer list_groups(ListGroupsRequest) -> ListGroupsResponse =
            ListGroupsResponse { groups: services.users.groups(caller).await? };
        here Changes Admin change_group(ChangeGroupRequest) -> ChangeGroupResponse;
        here Reads Observer list_grants(ListGrantsRequest) -> ListGrantsResponse;
        here Changes Admin change_grants(ChangeGrantsRequest) -> ChangeGrantsResponse;
        here Reads Observer list_settings(ListSettingsRequest) -> ListSettingsResponse =
            ListSettingsResponse { settings: services.cluster.settings(caller).await? };
        here Changes Admin change_settings(ChangeSettingsRequest) -> ChangeSettingsResponse;
        here Reads Observer export_setup(ExportSetupRequest) -> ExportSetupResponse =
            services.cluster.export_setup(caller).await?;
        here Changes Admin apply_setup(ApplySetupRequest) -> ApplySetupResponse =
            Box::pin(services.cluster.apply_setup(caller, request)).await?;
    }

    async fn cluster_status(
        &self,
        request: Request<ClusterStatusRequest>,
    ) -> Result<Response<ClusterStatusResponse>, Status> {
        let call = Call::of(&self.middleware, "Admin/cluster_status", CallKind::Diagnoses, RequiredRole::User, &request).await?;
        let work = self.cluster_status(&call, request.into_inner());
        Ok(Response::new(call.run(work).await?))
    }

    async fn set_pool(
        &self,
        request: Request<SetPoolRequest>,
    ) -> Result<Response<SetPoolResponse>, Status> {
        let call = Call::of(&self.middleware, "Admin/set_pool", CallKind::Changes, RequiredRole::Admin, &request).await?;
        call.run(self.set_pool(call.caller(), request.into_inner())).await
    }

    type WatchEventsStream = ResponseStream<WatchEventsResponse>;
    type BackupStream = ResponseStream<BackupResponse>;

    async fn watch_events(
        &self,
        request: Request<WatchEventsRequest>,
    ) -> Result<Response<Self::WatchEventsStream>, Status> {
        let call = Call::of(&self.middleware, "Admin/watch_events", CallKind::Reads, RequiredRole::Observer, &request).await?;
        let work = self.watch_events(call.caller(), request.into_inner());
        let events = call.run(work).await?;
        Ok(Response::new(call.stream(events)))
    }

    async fn backup(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let call = Call::of(&self.middleware, "Admin/backup", CallKind::BacksUp, RequiredRole::Admin, &request).await?;
        let parts = call.run(self.backup(call.caller(), request.into_inner())).await?;
        Ok(Response::new(call.stream(parts)))
    }

    async fn restore(
        &self,
        request: Request<Streaming<RestoreRequest>>,
    ) -> Result<Response<RestoreResponse>, Status> {
        let call = Call::of(&self.middleware, "Admin/restore", CallKind::Restores, RequiredRole::Admin, &request).await?;
        let work = Box::pin(self.restore(call.caller(), request.into_inner()));
        Ok(Response::new(call.run(work).await?))
    }
}
