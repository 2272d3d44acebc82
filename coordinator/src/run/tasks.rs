//! The list of a node's background tasks.

use std::sync::Arc;

use libra_actors::Dial;
use libra_actors::spark::ClientOptions;
use libra_proto::registry::Members;
use libra_raft::registry::Registry;
use libra_storage::history;

use super::parts::Parts;
use crate::background::{
    BackgroundTasks, EventLog, batches, cleaner, cut_off, first_token, keep_shared_session,
    leader_note, lineage, locks, ranger, read_limits, released_uploads, repair, privileges, scaling,
    session_moves, session_state, usage, write_recovery,
};

pub(super) fn start(parts: &Parts, event_log: EventLog, dial: Dial) -> BackgroundTasks {
    let client = ClientOptions {
        dial,
        ..ClientOptions::default()
    };
    let registry = || parts.registry.clone();
    let service = || parts.service.clone();
    let raft = || parts.raft.clone();
    let results = || parts.results.clone();
    let history = || parts.history.clone();
    let servers = || parts.service.options().servers.clone();
    let identity = || parts.identity.clone();
    let mut tasks = BackgroundTasks::default();

    // The cluster and its users.
    tasks.spawn("event-log", event_log.run());
    tasks.spawn("leader-note", leader_note::run(registry()));
    tasks.spawn("first-token", first_token::run(service(), registry()));
    tasks.spawn("last-uses", service().record_uses());
    if let Some(probe) = &parts.kerberos {
        tasks.spawn("kerberos", probe.clone().run());
    }
    let peers = parts.peers.clone();
    tasks.spawn("diagnostics", service().run_diagnostics(peers));

    // Sessions and statements.
    tasks.spawn("shared-session", keep_shared_session(registry(), service()));
    tasks.spawn(
        "cut-off",
        cut_off::run(registry(), parts.leases.clone(), servers()),
    );
    tasks.spawn(
        "session-moves",
        session_moves::run(registry(), service(), parts.live.clone(), client),
    );
    tasks.spawn(
        "session-caches",
        session_state::watch_caches(registry(), servers(), client),
    );
    tasks.spawn(
        "released-uploads",
        released_uploads::run(registry(), service(), client),
    );
    tasks.spawn(
        "write-recovery",
        write_recovery::run(registry(), service(), client),
    );
    tasks.spawn("read-limits", read_limits::run(registry(), service()));
    tasks.spawn("usage", usage::run(registry(), service()));
    tasks.spawn("profiles", service().keep_profiles(client));

    // Results and history.
    tasks.spawn("result-cleaner", cleaner::run(registry(), results()));
    let metrics = parts.results.metrics().clone();
    tasks.spawn(
        "result-repair",
        repair::run(registry(), parts.peers.clone(), metrics),
    );
    tasks.spawn("history", history::record(raft(), history()));
    tasks.spawn("usage-history", history::record_usage(raft(), history()));
    tasks.spawn("stream-history", history::record_streams(raft(), history()));
    tasks.spawn("batch-history", history::record_batches(raft(), history()));
    let (settings, clock) = (parts.service.effective_config().clone(), service());
    let now_ms = move || clock.now_ms();
    tasks.spawn(
        "history-exchange",
        history::exchange(settings, now_ms, raft(), history(), parts.peers.clone()),
    );
    tasks.spawn(
        "lineage",
        lineage::run(registry(), service(), history(), parts.peers.clone()),
    );

    // Batches.
    tasks.spawn(
        "batches",
        libra_controllers::batches::run(service(), registry(), identity(), parts.issuer.clone()),
    );
    tasks.spawn(
        "batch-limits",
        batches::run(registry(), service(), results(), history()),
    );
    tasks.spawn(
        "batch-files",
        batches::clean(registry(), service(), results(), history()),
    );

    // Spark servers.
    tasks.spawn("grants", privileges::run(registry(), service(), client));
    tasks.spawn("ranger", ranger::run(registry(), service()));
    tasks.spawn("locks", locks::run(registry(), service(), client));
    tasks.spawn("spark-operations", service().watch_spark_operations(client));
    tasks.spawn("scaling", scaling::run(registry(), service()));
    if let Some(issuer) = parts.issuer.clone() {
        let admins = parts.service.options().config.security.admins.clone();
        let registry = registry();
        let sample_user = move || registry.view(|it| last_active_user(it, &admins));
        tasks.spawn("hadoop-check", issuer.keep_checking(sample_user));
    }
    let (launcher, probe) = (Arc::clone(&parts.launcher), parts.port_probe);
    tasks.spawn(
        "servers",
        libra_controllers::servers::run(service(), registry(), identity(), client, launcher, probe),
    );
    tasks
}

/// The enabled user who has sent the latest request. Administrators are left out, because many have no account in Hadoop.
fn last_active_user(registry: &Registry, admins: &Members) -> Option<String> {
    let users = registry.users().filter(|it| {
        let is_admin = it.is_admin || admins.include(&it.user, &it.all_groups());
        it.last_used_at_ms != 0 && !is_admin && !it.is_disabled()
    });
    Some(users.max_by_key(|it| it.last_used_at_ms)?.user.clone())
}
