//! Converts the requests about server groups to calls of the service.

use libra_front::Failure;
use libra_proto::admin::*;
use libra_service::{Caller, OtherSettings};

use super::AdminService;
use super::requests::id;

impl AdminService {
    pub(super) async fn list_server_groups(
        &self,
        caller: &Caller,
        _: ListServerGroupsRequest,
    ) -> Result<ListServerGroupsResponse, Failure> {
        let server_groups = self.service.server_groups(caller).await?;
        Ok(ListServerGroupsResponse { server_groups })
    }

    pub(super) async fn get_server_group(
        &self,
        caller: &Caller,
        request: GetServerGroupRequest,
    ) -> Result<GetServerGroupResponse, Failure> {
        let name = id("name", &request.name)?;
        let server_group = Some(self.service.server_group(caller, &name).await?);
        Ok(GetServerGroupResponse { server_group })
    }

    pub(super) async fn set_server_group(
        &self,
        caller: &Caller,
        request: SetServerGroupRequest,
    ) -> Result<SetServerGroupResponse, Failure> {
        let name = id("name", &request.name)?;
        let given = request.settings.unwrap_or_default();
        let others = OtherSettings::KeepExcept(&request.remove_config);
        let outcome = self
            .service
            .put_server_group(caller, &name, &given, others)
            .await?;
        Ok(SetServerGroupResponse {
            server_group: Some(outcome.group),
            made: outcome.created,
            changed: outcome.changed,
        })
    }

    pub(super) async fn replace_servers(
        &self,
        caller: &Caller,
        request: ReplaceServersRequest,
    ) -> Result<ReplaceServersResponse, Failure> {
        let name = id("name", &request.name)?;
        let (group, changed) = self
            .service
            .replace_servers(caller, &name, request.force)
            .await?;
        Ok(ReplaceServersResponse {
            server_group: Some(group),
            changed,
        })
    }

    pub(super) async fn remove_server_group(
        &self,
        caller: &Caller,
        request: RemoveServerGroupRequest,
    ) -> Result<RemoveServerGroupResponse, Failure> {
        let name = id("name", &request.name)?;
        let changed = self.service.remove_server_group(caller, &name).await?;
        Ok(RemoveServerGroupResponse { changed })
    }
}
