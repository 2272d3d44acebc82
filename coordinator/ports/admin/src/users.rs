//! Converts the requests about tokens, users and groups to calls of the service.

use std::time::Duration;

use libra_middleware::Failure;
use libra_proto::admin::*;
use libra_service::{Caller, NewToken};

use super::AdminService;

impl AdminService {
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
        let (secret, token) = self.services.users.create_token(caller, new).await?;
        Ok(CreateTokenResponse {
            token: Some(token),
            secret,
            protects_nothing: !self.services.auth.requires_authentication(),
        })
    }

    pub(super) async fn change_group(
        &self,
        caller: &Caller,
        request: ChangeGroupRequest,
    ) -> Result<ChangeGroupResponse, Failure> {
        let (name, users) = (&request.name, &request.users);
        Ok(if request.remove {
            self.services
                .users
                .remove_members(caller, name, users)
                .await?
        } else {
            self.services.users.add_members(caller, name, users).await?
        })
    }
}
