//! Gives each port the services that it uses.

use libra_service::BackgroundService;

/// The services of the REST API and the console.
pub fn rest(all: &BackgroundService) -> libra_rest::Services {
    libra_rest::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        servers: all.servers.clone(),
        privileges: all.privileges.clone(),
        pools: all.pools.clone(),
        users: all.users.clone(),
        sessions: all.sessions.clone(),
        statements: all.statements.clone(),
        results: all.results.clone(),
        batches: all.batches.clone(),
        cluster: all.cluster.clone(),
    }
}

pub(crate) fn admin(all: &BackgroundService) -> libra_admin::Services {
    libra_admin::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        servers: all.servers.clone(),
        privileges: all.privileges.clone(),
        pools: all.pools.clone(),
        users: all.users.clone(),
        sessions: all.sessions.clone(),
        statements: all.statements.clone(),
        results: all.results.clone(),
        batches: all.batches.clone(),
        cluster: all.cluster.clone(),
    }
}

pub(crate) fn connect(all: &BackgroundService) -> libra_connect::Services {
    libra_connect::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        servers: all.servers.clone(),
        privileges: all.privileges.clone(),
        pools: all.pools.clone(),
        sessions: all.sessions.clone(),
        operations: all.operations.clone(),
    }
}

pub(crate) fn flight(all: &BackgroundService) -> libra_flight::Services {
    libra_flight::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        pools: all.pools.clone(),
        sessions: all.sessions.clone(),
        statements: all.statements.clone(),
        results: all.results.clone(),
    }
}

pub(crate) fn livy(all: &BackgroundService) -> libra_livy::Services {
    libra_livy::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        pools: all.pools.clone(),
        sessions: all.sessions.clone(),
        statements: all.statements.clone(),
        results: all.results.clone(),
        batches: all.batches.clone(),
    }
}

pub(crate) fn thrift(all: &BackgroundService) -> libra_thrift::Services {
    libra_thrift::Services {
        core: all.core.clone(),
        auth: all.auth.clone(),
        pools: all.pools.clone(),
        sessions: all.sessions.clone(),
        statements: all.statements.clone(),
        results: all.results.clone(),
    }
}
