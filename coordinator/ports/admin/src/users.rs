//! Converts the requests about tokens, users and groups to calls of the service.

use std::time::Duration;

use libra_front::Failure;
use libra_proto::admin::*;
use libra_service::{Caller, HandOver, NewToken};

use super::AdminService;

impl AdminService {
    pub(super) async fn list_tokens(
        &self,
        caller: &Caller,
        ListTokensRequest {}: ListTokensRequest,
    ) -> Result<ListTokensResponse, Failure> {
        let tokens = self.service.tokens(caller).await?;
        Ok(ListTokensResponse { tokens })
    }

    pub(super) async fn create_token(
        &self,
        caller: &Caller,
        request: CreateTokenRequest,
    ) -> Result<CreateTokenResponse, Failure> {
        let lifetime = Duration::from_millis(request.lifetime_ms);
        let new = NewToken {
            user: request.user,
            name: request.name,
            groups: request.groups,
            role: request.role,
            lifetime: Some(lifetime).filter(|lifetime| !lifetime.is_zero()),
        };
        let (secret, token) = self.service.create_token(caller, new).await?;
        Ok(CreateTokenResponse {
            token: Some(token),
            secret,
            protects_nothing: !self.service.requires_authentication(),
        })
    }

    pub(super) async fn revoke_token(
        &self,
        caller: &Caller,
        request: RevokeTokenRequest,
    ) -> Result<RevokeTokenResponse, Failure> {
        Ok(self.service.revoke_token(caller, &request.id).await?)
    }

    pub(super) async fn list_users(
        &self,
        caller: &Caller,
        _: ListUsersRequest,
    ) -> Result<ListUsersResponse, Failure> {
        let users = self.service.users(caller).await?;
        Ok(ListUsersResponse { users })
    }

    pub(super) async fn get_user(
        &self,
        caller: &Caller,
        request: GetUserRequest,
    ) -> Result<GetUserResponse, Failure> {
        Ok(self.service.user(caller, &request.name).await?)
    }

    pub(super) async fn disable_user(
        &self,
        caller: &Caller,
        request: DisableUserRequest,
    ) -> Result<ChangeUserResponse, Failure> {
        let DisableUserRequest { name, force } = request;
        Ok(self.service.disable_user(caller, &name, force).await?)
    }

    pub(super) async fn enable_user(
        &self,
        caller: &Caller,
        request: EnableUserRequest,
    ) -> Result<ChangeUserResponse, Failure> {
        Ok(self.service.enable_user(caller, &request.name).await?)
    }

    pub(super) async fn hand_over(
        &self,
        caller: &Caller,
        request: HandOverRequest,
    ) -> Result<HandOverResponse, Failure> {
        let HandOver {
            objects,
            warnings,
            failures,
        } = self
            .service
            .hand_over(caller, &request.from, &request.to)
            .await?;
        Ok(HandOverResponse {
            objects,
            warnings,
            failures,
        })
    }

    pub(super) async fn list_groups(
        &self,
        caller: &Caller,
        _: ListGroupsRequest,
    ) -> Result<ListGroupsResponse, Failure> {
        let groups = self.service.groups(caller).await?;
        Ok(ListGroupsResponse { groups })
    }

    pub(super) async fn change_group(
        &self,
        caller: &Caller,
        request: ChangeGroupRequest,
    ) -> Result<ChangeGroupResponse, Failure> {
        let (name, users) = (&request.name, &request.users);
        Ok(if request.remove {
            self.service.remove_members(caller, name, users).await?
        } else {
            self.service.add_members(caller, name, users).await?
        })
    }
}
