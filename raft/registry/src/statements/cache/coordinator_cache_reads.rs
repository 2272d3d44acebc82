//! Looks up a statement in the coordinator cache. An entry is an earlier statement whose result the new statement can
//! get without Spark.
//!
//! **Invariant (I19):** both statements have the same cache key, and no writer has ended since the earlier statement
//! was accepted. No writer runs now, unless the pool allows staleness. In any doubt there is no hit.

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_proto::registry::{
    CoordinatorCacheEntry, ResultManifest, SessionObject, SessionRecord, SessionStateRecord,
    StatementRecord, Submit,
};
use libra_proto::safety::{self, Safety};
use libra_proto::sql::is_connection_setup;
use libra_proto::types::{FOURTH_LEVEL, JobId, group_name};
use prost::Message as _;
use sha2::{Digest as _, Sha256};

use crate::state::Registry;

/// `apply` hashes the state for each query.
const MAX_STATE_BYTES: usize = 64 << 10;
/// The newest entries of a cache key can be from servers with other settings.
const MAX_CANDIDATES: usize = 8;
/// The kinds of session objects that are fully described by their value.
const DESCRIBED_OBJECTS: [&str; 6] = ["function", "path", "schema", "setting", "variable", "view"];

/// A statement that needs no Spark.
pub(crate) struct Hit {
    /// The statement that has created the cache entry, and the statement that has stored the rows.
    pub(crate) confirmed: Arc<StatementRecord>,
    pub(crate) source: Arc<StatementRecord>,
    /// `None` if the hit is exact.
    pub(crate) age_ms: Option<u64>,
}

pub(crate) enum Lookup {
    /// The statement bypasses the coordinator cache.
    Excluded,
    /// The statement goes to Spark with this entry, which Spark has yet to confirm.
    Miss(CoordinatorCacheEntry),
    Hit(Hit),
}

/// The session state that affects the meaning of a statement's SQL text.
struct Context<'a> {
    owner: &'a str,
    group: &'a str,
    conf: &'a BTreeMap<String, String>,
    objects: &'a [SessionObject],
}

impl Registry {
    /// Decides about a new statement in an existing session.
    pub(crate) fn look_up_cache_entry(&self, command: &Submit, now_ms: u64) -> Lookup {
        let session = self.records.sessions.get(&command.session_id);
        let Some((text, session)) = self.cache_key_text(command).zip(session) else {
            return Lookup::Excluded;
        };
        if let Some(miss_reason) = self.why_no_cache_key(command, session) {
            return Lookup::Miss(CoordinatorCacheEntry {
                miss_reason: miss_reason.to_owned(),
                ..CoordinatorCacheEntry::default()
            });
        }
        let cache_key = cache_key(text, command, &self.context_of(session));
        match self.find_hit(&cache_key, command, session, now_ms) {
            Ok(hit) => Lookup::Hit(hit),
            Err(miss_reason) => Lookup::Miss(CoordinatorCacheEntry {
                cache_key,
                version: self.records.revisions.latest,
                miss_reason: miss_reason.unwrap_or_default(),
                ..CoordinatorCacheEntry::default()
            }),
        }
    }

    /// Whether the statement would hit the coordinator cache now. Only `apply` decides that.
    pub fn would_hit(&self, command: &Submit, now_ms: u64) -> bool {
        matches!(self.look_up_cache_entry(command, now_ms), Lookup::Hit(_))
    }

    /// The result files that `apply` may give to this statement. The statement's proposer checks that the files can be
    /// read.
    pub fn cached_files(&self, command: &Submit) -> BTreeMap<JobId, ResultManifest> {
        let session = self.records.sessions.get(&command.session_id);
        let live = session.filter(|it| it.state().is_live());
        let cache_key = self.cache_key_text(command).and_then(|text| {
            let new = command.create_if_missing.as_ref().map(|create| Context {
                owner: &create.user,
                group: group_name(&create.server_group),
                conf: &create.conf,
                objects: &[],
            });
            Some(cache_key(
                text,
                command,
                &live.map(|it| self.context_of(it)).or(new)?,
            ))
        });
        let sources = cache_key.iter().flat_map(|it| self.valid_cache_entries(it));
        let files = sources.filter_map(|(_, source)| {
            let file = source.result.as_ref().filter(|it| it.inline.is_empty())?;
            Some((JobId(source.job), file.clone()))
        });
        files.collect()
    }

    /// The text that represents the statement in its cache key. `None` if the statement bypasses the coordinator cache.
    fn cache_key_text<'a>(&self, command: &'a Submit) -> Option<&'a str> {
        let is_on = self.is_sole_writer() || self.pool(&command.pool)?.max_staleness_seconds != 0;
        if !is_on || !self.caches_results() || !command.allows_coordinator_cache {
            return None;
        }
        let is_setup = || command.parameters.is_empty() && is_connection_setup(&command.code);
        if is_setup() {
            Some(&command.code)
        } else {
            query_of(command)
        }
    }

    /// Why the statement has no cache key.
    fn why_no_cache_key(&self, command: &Submit, session: &SessionRecord) -> Option<&'static str> {
        let jobs = self.index.sessions.get(&session.session_id);
        let state = self.records.session_states.get(&session.session_id);
        // Without a Spark session, the registry's state is the only one.
        let lacks_report = session.unreported_change_job != 0 && session.incarnation.is_some();
        Some(if command.code.contains("${") {
            // Spark replaces variables even in comments, which the cache key leaves out.
            "its text refers to a variable with ${…}"
        } else if session.has_connect_client {
            "its session belongs to a Spark Connect client"
        } else if jobs.is_some_and(|it| it.changing_state > 0) {
            "another statement may be changing its session"
        } else if lacks_report && !safety::is_off(Safety::SessionReport) {
            "a failed statement may have changed its session; the next SET or USE resolves this"
        } else if state.is_some_and(|it| !is_described(it)) {
            "its session has cached data, files, code, a view without SQL text, or more than 64 KiB of state"
        } else {
            return None;
        })
    }

    fn context_of<'a>(&'a self, session: &'a SessionRecord) -> Context<'a> {
        let state = self.records.session_states.get(&session.session_id);
        Context {
            owner: &session.user,
            group: session.group(),
            conf: &session.conf,
            objects: state.map_or(&[], |it| &it.objects),
        }
    }

    /// The error says what prevents an exact hit, if something does.
    fn find_hit(
        &self,
        cache_key: &[u8],
        command: &Submit,
        session: &SessionRecord,
        now_ms: u64,
    ) -> Result<Hit, Option<String>> {
        let pool = self
            .pool(&command.pool)
            .filter(|it| !it.paused)
            .ok_or(None)?;
        let must_wait =
            self.is_busy(&session.session_id) && (command.in_order || !command.only_reads);
        // A Spark session must get each change, and a connection test must test a server that runs.
        if must_wait || (!session.is_suspended() && is_connection_setup(&command.code)) {
            return Err(None);
        }
        let environment = self.environment_of(session).ok_or(None)?;
        let age_ms = |it: &StatementRecord| now_ms.saturating_sub(it.submitted_at_ms);
        let found = self
            .valid_cache_entries(cache_key)
            .find(|(confirmed, source)| {
                confirmed
                    .cache_entry
                    .as_ref()
                    .is_some_and(|it| it.environment == environment)
                    && confirmed
                        .cache_entry_terms()
                        .is_some_and(|terms| age_ms(confirmed) < terms.valid_for_ms)
                    && !command.unreadable_jobs.contains(&source.job)
            });
        let (confirmed, source) = found.ok_or(None)?;
        let terms = confirmed.cache_entry_terms().ok_or(None)?;
        let doubt = if terms.needs_staleness && self.feature_level() < FOURTH_LEVEL {
            Some("its user's file permissions may have changed".to_owned())
        } else if terms.needs_staleness {
            Some("an external table, or its user's file permissions, may have changed".to_owned())
        } else {
            let writer = self.writer_of(&terms.directories);
            writer.map(|it| format!("{it} may be writing"))
        };
        let is_exact = self.is_sole_writer() && doubt.is_none();
        if !is_exact && age_ms(confirmed) >= u64::from(pool.max_staleness_seconds) * 1_000 {
            let doubt = doubt.filter(|_| self.is_sole_writer());
            return Err(
                doubt.map(|it| format!("{it}; a pool with maxStalenessSeconds tolerates that"))
            );
        }
        Ok(Hit {
            age_ms: (!is_exact).then(|| age_ms(confirmed)),
            confirmed: Arc::clone(confirmed),
            source: Arc::clone(source),
        })
    }

    fn environment_of<'a>(&'a self, session: &'a SessionRecord) -> Option<&'a str> {
        if session.is_suspended() {
            Some(&self.server_group(session.group())?.environment)
        } else {
            Some(&session.incarnation.as_ref()?.environment)
        }
    }

    /// The newest entries that no writer has invalidated, each with the statement that has its rows.
    fn valid_cache_entries<'a>(
        &'a self,
        cache_key: &[u8],
    ) -> impl Iterator<Item = (&'a Arc<StatementRecord>, &'a Arc<StatementRecord>)> + use<'a> {
        let jobs = self
            .index
            .cache_entries
            .get(cache_key)
            .into_iter()
            .flatten();
        jobs.rev().take(MAX_CANDIDATES).filter_map(|job| {
            let confirmed = self.statement(*job)?;
            let source = self.statement(confirmed.cache_source().unwrap_or(*job))?;
            let (version, terms) = (
                confirmed.cache_entry.as_ref()?.version,
                confirmed.cache_entry_terms()?,
            );
            let is_valid = !self.has_changed_since(version, &terms.directories)
                && self.has_whole_result(source);
            is_valid.then_some((confirmed, source))
        })
    }
}

/// Whether two sessions with this state read each text in the same way.
pub(super) fn is_described(state: &SessionStateRecord) -> bool {
    let is_known =
        |it: &SessionObject| !it.is_call && DESCRIBED_OBJECTS.contains(&it.kind.as_str());
    !state.too_large && state.objects.iter().all(is_known) && state.encoded_len() <= MAX_STATE_BYTES
}

fn query_of(command: &Submit) -> Option<&str> {
    let cache = command.cache.as_ref()?;
    cache.refusal.is_empty().then_some(&cache.query)
}

/// A cryptographic hash, because users choose most of its input, and a collision would show one user the rows of
/// another.
fn cache_key(text: &str, command: &Submit, context: &Context<'_>) -> Vec<u8> {
    let mut hash = Sha256::new();
    let mut add = |part: &[u8]| {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    };
    add(&command
        .access
        .as_ref()
        .map(|it| it.encode_to_vec())
        .unwrap_or_default());
    add(&(context.conf.len() as u64).to_be_bytes());
    let conf = context.conf.iter().flat_map(|(key, value)| [key, value]);
    let objects = context
        .objects
        .iter()
        .flat_map(|it| [&it.kind, &it.name, &it.value]);
    let names = [text, &command.user, context.owner, context.group];
    for part in names
        .into_iter()
        .chain(conf.chain(objects).map(String::as_str))
    {
        add(part.as_bytes());
    }
    hash.finalize().to_vec()
}
