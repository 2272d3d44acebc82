//! The use cases for endpoints: list, add, change and remove.

use libra_config::shorten;
use libra_proto::admin::{self, Reachable};
use libra_proto::registry::{
    EndpointField, EndpointRecord, PutEndpoint, RemoveEndpoint, SeedEndpoints, applied, command,
};

use crate::spark::endpoints::{FIXED_PREFIX, endpoint_record, endpoints_of_file};
use crate::{Caller, ErrorCode, ServerService, ServiceError};

/// Maximum length of an endpoint's connection string.
const MAX_CONNECTION_BYTES: usize = 4 << 10;

impl ServerService {
    /// Returns an error if the endpoint accepts connections but runs nothing. Callers then send no work to the
    /// endpoint.
    ///
    /// # Errors
    /// When the endpoint runs nothing.
    pub fn refuse_if_dead(&self, endpoint: &str) -> Result<(), ServiceError> {
        let Some(defect) = self.core.options.endpoints.defect(endpoint) else {
            return Ok(());
        };
        let message = format!("nothing was run. {}", defect.describe(endpoint));
        Err(ServiceError::new(defect.code, message).with("endpoint", endpoint))
    }

    /// Says why the endpoint runs nothing although it accepts connections, and what helps. `None` if it has no such
    /// defect.
    pub(crate) fn describe_defect(&self, endpoint: &str) -> Option<String> {
        let defect = self.core.options.endpoints.defect(endpoint)?;
        Some(defect.describe(endpoint))
    }

    /// Returns all endpoints with their load, and whether this node can reach them.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn endpoints(&self, caller: &Caller) -> Result<Vec<admin::Endpoint>, ServiceError> {
        caller.may_observe()?;
        self.core.catch_up(caller).await?;
        let names = self.core.options.endpoints.names();
        Ok(names.iter().map(|name| self.shown_endpoint(name)).collect())
    }

    /// Adds an endpoint. An existing endpoint stays as it is. Returns the endpoint, and whether it was added.
    ///
    /// # Errors
    /// When the connection string is not valid, or there is no leader.
    pub async fn add_endpoint(
        &self,
        caller: &Caller,
        connection: &str,
        slots: u32,
    ) -> Result<(admin::Endpoint, bool), ServiceError> {
        caller.may_administer()?;
        if connection.len() > MAX_CONNECTION_BYTES {
            let allowed = format!("up to {MAX_CONNECTION_BYTES} bytes");
            return Err(ServiceError::invalid("connection", connection, allowed));
        }
        let record = endpoint_record(connection)
            .map_err(|error| ServiceError::invalid("connection", error.value, error.allowed))?;
        self.seed_endpoints(caller).await?;
        if !self
            .core
            .view(|registry| self.core.options.endpoints.uses_fixed_servers(registry))
        {
            let allowed = "none, because Libra launches the servers of the server group `default`";
            return Err(ServiceError::invalid("connection", record.name, allowed));
        }
        let name = record.name.clone();
        let is_new = self.recorded_endpoint(&name).is_err();
        if is_new {
            let put = command::Kind::PutEndpoint(PutEndpoint {
                endpoint: Some(EndpointRecord { slots, ..record }),
                ..PutEndpoint::default()
            });
            self.core.propose(caller, put).await?;
        }
        Ok((self.shown_endpoint(&name), is_new))
    }

    /// Changes the slots of an endpoint, and whether the endpoint is drained. A drained endpoint takes no new
    /// sessions. `None` keeps the present value. Returns the endpoint, and whether anything has changed.
    ///
    /// # Errors
    /// When there is no such endpoint, or no leader.
    pub async fn change_endpoint(
        &self,
        caller: &Caller,
        name: &str,
        slots: Option<u32>,
        draining: Option<bool>,
    ) -> Result<(admin::Endpoint, bool), ServiceError> {
        caller.may_administer()?;
        self.seed_endpoints(caller).await?;
        let record = self.recorded_endpoint(name)?;
        let fields = [
            slots.map(|_| EndpointField::Slots),
            draining.map(|_| EndpointField::Draining),
        ];
        let changed: Vec<i32> = fields.into_iter().flatten().map(i32::from).collect();
        if changed.is_empty() {
            return Ok((self.shown_endpoint(name), false));
        }
        let put = command::Kind::PutEndpoint(PutEndpoint {
            endpoint: Some(EndpointRecord {
                slots: slots.unwrap_or(record.slots),
                draining: draining.unwrap_or(record.draining),
                ..record
            }),
            changed,
        });
        let applied = self.core.propose(caller, put).await?;
        let changed = matches!(applied, applied::Result::Done(done) if done.changed);
        Ok((self.shown_endpoint(name), changed))
    }

    /// Removes an endpoint. If the endpoint has live sessions, `force` is necessary, and these sessions fail.
    /// Returns warnings about the locks that it keeps.
    ///
    /// # Errors
    /// When there is no such endpoint, it is the last one, it has live sessions and `force` is false, or there is no
    /// leader.
    pub async fn remove_endpoint(
        &self,
        caller: &Caller,
        name: &str,
        force: bool,
    ) -> Result<Vec<String>, ServiceError> {
        caller.may_administer()?;
        self.seed_endpoints(caller).await?;
        let name = self.recorded_endpoint(name)?.name;
        if !name.starts_with(FIXED_PREFIX) {
            return Err(ServiceError::invalid(
                "name",
                name,
                "a fixed server; a launched one ends when you drain it",
            ));
        }
        let remove = command::Kind::RemoveEndpoint(RemoveEndpoint {
            name: name.clone(),
            force,
        });
        self.core.propose(caller, remove).await?;
        Ok(Vec::from_iter(self.warning_about_locks(&name)))
    }

    /// Copies the endpoints in this node's configuration file to the registry, if the registry has no endpoints. Must
    /// run before an endpoint is added or changed. Otherwise the registry would have only the added or changed
    /// endpoint, and would lack the file's other endpoints.
    async fn seed_endpoints(&self, caller: &Caller) -> Result<(), ServiceError> {
        self.core.catch_up(caller).await?;
        if self
            .core
            .view(|registry| registry.servers().next().is_none())
        {
            let endpoints = endpoints_of_file(&self.core.options.config);
            let seed = command::Kind::SeedEndpoints(SeedEndpoints { endpoints });
            self.core.propose(caller, seed).await?;
        }
        Ok(())
    }

    fn recorded_endpoint(&self, name: &str) -> Result<EndpointRecord, ServiceError> {
        let record = self
            .core
            .view(|registry| registry.shared_server(name).cloned());
        record.map(Into::into).ok_or_else(|| {
            let name = shorten(name);
            let message = format!("there is no endpoint `{name}`");
            ServiceError::new(ErrorCode::EndpointNotFound, message).with("endpoint", name)
        })
    }

    pub(crate) fn shown_endpoint(&self, name: &str) -> admin::Endpoint {
        let reachable = match self.core.options.endpoints.is_up(name) {
            Some(true) => Reachable::Yes,
            Some(false) => Reachable::No,
            None => Reachable::Unknown,
        };
        self.core.view(|registry| {
            let record = registry.server(name).cloned().unwrap_or_default();
            let demand = registry.demand(name);
            let queued = demand.pools.iter().map(|pool| u64::from(pool.eligible));
            admin::Endpoint {
                name: name.to_owned(),
                slots: demand.slots,
                own_slots: record.slots != 0,
                draining: record.draining,
                sessions: registry.live_sessions_at(name).count() as u64,
                queued: queued.sum(),
                running: demand.taken.into(),
                reachable: reachable.into(),
            }
        })
    }
}
