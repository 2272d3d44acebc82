//! Use cases: list, add, change and remove Spark servers.

use std::time::Duration;

use libra_actors::spark::{Client, ClientOptions, SparkErrorKind};
use libra_config::shorten;
use libra_proto::admin::{
    AddServerRequest, ChangeServerRequest, ChangeServerResponse, RemoveServerRequest,
    RemoveServerResponse, Server,
};
use libra_proto::registry::{AddServers, ChangeServer, RemoveServer, ServerRecord, command};
use libra_proto::secrets::redact;
use libra_proto::types::{group_name, stored_group};
use tokio::time::{Instant, sleep};

use crate::spark::directory::{fixed_server, servers_of_file};
use crate::{Caller, Core, ErrorCode, ServerService, ServiceError};

/// Maximum length of a server's connection string.
const MAX_CONNECTION_BYTES: usize = 4 << 10;
const WARM_UP_ROUNDS: usize = 3;
/// Pause between two attempts to reach a server that starts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Core {
    /// With `run-as: user`, refuses a server that was started before this was set, and so does not run as its user.
    pub(crate) fn refuse_service_identity(&self, server: &str) -> Result<(), ServiceError> {
        let is_older = || self.view(|it| it.server_at(server).is_some_and(|it| !it.runs_as_user()));
        if self.options.token_source.is_none() || !is_older() {
            return Ok(());
        }
        let message = format!(
            "nothing was run: {server} was started before `run-as: user` was set, so it does not run as you. Have an \
             operator set its group's sharing level to server-per-user or server-per-session, then close this session"
        );
        Err(ServiceError::new(ErrorCode::ModeShared, message))
    }
}

impl ServerService {
    /// Returns an error if the server accepts connections but runs nothing. Callers then send no work to the
    /// server.
    ///
    /// # Errors
    /// When the server runs nothing.
    pub fn refuse_if_dead(&self, server: &str) -> Result<(), ServiceError> {
        self.core.refuse_service_identity(server)?;
        let Some(defect) = self.core.options.servers.defect(server) else {
            return Ok(());
        };
        let message = format!("nothing was run. {}", defect.describe(server));
        Err(ServiceError::new(defect.code, message).with("server", server))
    }

    /// Says why the server runs nothing although it accepts connections, and what helps. `None` if it has no such
    /// defect.
    pub(crate) fn describe_defect(&self, server: &str) -> Option<String> {
        let defect = self.core.options.servers.defect(server)?;
        Some(defect.describe(server))
    }

    /// Returns the servers of all groups.
    ///
    /// # Errors
    /// As [`Self::server_groups`].
    pub async fn servers(&self, caller: &Caller) -> Result<Vec<Server>, ServiceError> {
        let groups = self.server_groups(caller).await?;
        Ok(groups.into_iter().flat_map(|it| it.servers).collect())
    }

    /// Adds a fixed server. One that exists in the group stays as it is.
    ///
    /// # Errors
    /// When the connection string is not valid, the group has no addresses, or there is no leader.
    pub async fn add_server(
        &self,
        caller: &Caller,
        request: AddServerRequest,
    ) -> Result<ChangeServerResponse, ServiceError> {
        self.prepare_server_change(caller).await?;
        let (connection, group) = (
            request.connection.as_str(),
            group_name(&request.server_group),
        );
        if connection.len() > MAX_CONNECTION_BYTES {
            let allowed = format!("up to {MAX_CONNECTION_BYTES} bytes");
            return Err(ServiceError::invalid("connection", connection, allowed));
        }
        let record = fixed_server(connection)
            .map_err(|error| ServiceError::invalid("connection", error.value, error.allowed))?;
        let id = record.id.clone();
        if !self.core.view(|registry| registry.has_addresses(group)) {
            let allowed = "a server group whose source is `addresses`";
            return Err(ServiceError::invalid("server_group", group, allowed));
        }
        if let Ok(known) = self.shared_server(&id)
            && known.group() != group
        {
            let allowed = format!("{}, which has this server", known.group());
            return Err(ServiceError::invalid("server_group", group, allowed));
        }
        let servers = vec![ServerRecord {
            slots: request.slots,
            server_group: stored_group(group),
            ..record
        }];
        let add = command::Kind::AddServers(AddServers {
            servers,
            is_seed: false,
        });
        self.propose_for_server(caller, &id, add).await
    }

    /// Changes the slots of a shared server, and whether it is drained.
    ///
    /// # Errors
    /// When there is no such server or no leader, or a requested warm-up fails.
    pub async fn change_server(
        &self,
        caller: &Caller,
        request: ChangeServerRequest,
    ) -> Result<ChangeServerResponse, ServiceError> {
        self.prepare_server_change(caller).await?;
        let change = command::Kind::ChangeServer(ChangeServer {
            id: self.shared_server(&request.id)?.id,
            slots: request.slots,
            draining: request.draining,
        });
        let mut caller = caller.clone();
        if request.warm_up {
            Box::pin(self.warm_up(&caller, &request.id)).await?;
            // The warm-up has used up the time in which a request waits for a leader.
            let deadline = Instant::now() + caller.time_left();
            caller = caller.with_leader_deadline(deadline);
        }
        self.propose_for_server(&caller, &request.id, change).await
    }

    /// Waits until the server answers, and runs its first statements, which take seconds.
    async fn warm_up(&self, caller: &Caller, id: &str) -> Result<(), ServiceError> {
        use SparkErrorKind::{Refused, Unreachable};
        let failed = |reason: String| {
            let message = format!("the warm-up of {id} has failed: {}", redact(&reason));
            ServiceError::new(ErrorCode::SparkUnusable, message).with("server", id)
        };
        let address = self.core.options.servers.find(id).map_err(failed)?;
        let client = Client::new(&address, ClientOptions::default());
        let client = client.map_err(|it| failed(it.to_string()))?;
        while let Err(error) = client.warm_up(WARM_UP_ROUNDS).await {
            if !matches!(error.kind, Refused | Unreachable) || caller.time_left() < 2 * RETRY_PAUSE
            {
                return Err(failed(error.to_string()));
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Removes a fixed server.
    ///
    /// # Errors
    /// When there is no such server, it is the last one of its group, it has live sessions and `force` is false, or there
    /// is no leader.
    pub async fn remove_server(
        &self,
        caller: &Caller,
        request: RemoveServerRequest,
    ) -> Result<RemoveServerResponse, ServiceError> {
        self.prepare_server_change(caller).await?;
        let RemoveServerRequest { id, force } = request;
        if !self.shared_server(&id)?.is_fixed() {
            let allowed = "a fixed server. To remove a server that Libra launched, drain it";
            return Err(ServiceError::invalid("id", id, allowed));
        }
        let remove = command::Kind::RemoveServer(RemoveServer {
            id: id.clone(),
            force,
        });
        self.core.propose(caller, remove).await?;
        let warnings = Vec::from_iter(self.warning_about_locks(&id));
        Ok(RemoveServerResponse { warnings })
    }

    /// Checks that the caller is an administrator. If the registry has no servers, first seeds it from the
    /// configuration file, which is no longer possible once a server has been added.
    async fn prepare_server_change(&self, caller: &Caller) -> Result<(), ServiceError> {
        caller.may_administer()?;
        self.core.catch_up(caller).await?;
        if self.core.view(|it| it.servers().next().is_none()) {
            let servers = servers_of_file(&self.core.options.config);
            let seed = command::Kind::AddServers(AddServers {
                servers,
                is_seed: true,
            });
            self.core.propose(caller, seed).await?;
        }
        Ok(())
    }

    async fn propose_for_server(
        &self,
        caller: &Caller,
        id: &str,
        change: command::Kind,
    ) -> Result<ChangeServerResponse, ServiceError> {
        let changed = self.core.change(caller, change).await?;
        let server = Some(self.shown_server(&self.shared_server(id)?));
        Ok(ChangeServerResponse { server, changed })
    }

    fn shared_server(&self, id: &str) -> Result<ServerRecord, ServiceError> {
        let record = self.core.view(|it| it.shared_server(id).cloned());
        record.ok_or_else(|| {
            let id = shorten(id);
            let message = format!("there is no shared server `{id}`");
            ServiceError::new(ErrorCode::ServerNotFound, message).with("server", id)
        })
    }
}
