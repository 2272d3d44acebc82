//! Checks a data directory before the node uses the data in it.
//!
//! **Invariant:** if a check fails, nothing has been changed.

use std::fs;
use std::path::Path;

use super::log_store::StoredLog;
use super::marker::Marker;
use super::version;
use crate::error::StartError;
use crate::options::Options;

/// Checks the version of a data directory, and that the directory belongs to this cluster and this node. If the
/// directory is new, writes its version and marker files.
pub(super) fn check_dir(options: &Options, log_dir: &Path) -> Result<Marker, StartError> {
    let dir = &options.data_dir;
    let has_log = log_dir.exists();
    let marker = Marker::read(dir)?;
    let is_new = marker.is_none() && !has_log;
    version::check(dir, is_new)?;
    let Some(marker) = marker else {
        if is_new {
            return Marker::create(dir, &options.cluster_name, options.node_id);
        }
        return Err(no_marker(dir));
    };
    check_owner(&marker, options)?;
    Ok(marker)
}

pub(super) fn no_marker(dir: &Path) -> StartError {
    StartError::Guard {
        path: dir.join("marker"),
        found: "missing".to_owned(),
        expected: "a marker file for the existing log",
    }
}

fn check_owner(marker: &Marker, options: &Options) -> Result<(), StartError> {
    let content = marker.content();
    if content.cluster_name != options.cluster_name {
        return Err(StartError::OtherCluster {
            path: options.data_dir.clone(),
            found: content.cluster_name,
            expected: options.cluster_name.clone(),
        });
    }
    if content.node_id != options.node_id.0 {
        return Err(StartError::OtherNode {
            path: options.data_dir.clone(),
            found: libra_proto::types::NodeId(content.node_id),
            expected: options.node_id,
        });
    }
    Ok(())
}

/// Refuses a log store whose database file is missing, because sled would create an empty one. The file may only be
/// missing if the marker expects no data.
pub(super) fn check_database(marker: &Marker, log_dir: &Path) -> Result<(), StartError> {
    let exists = fs::metadata(log_dir.join("db")).is_ok_and(|file| file.len() > 0);
    if exists {
        Ok(())
    } else {
        check_may_be_empty(marker, log_dir)
    }
}

/// Refuses a log store that does not contain all the data that its marker names.
pub(super) fn check_content(
    marker: &Marker,
    log_dir: &Path,
    found: &StoredLog,
    snapshot_next: u64,
) -> Result<(), StartError> {
    if found.vote.is_none() && found.index.last().is_none() {
        check_may_be_empty(marker, log_dir)?;
    }
    let older = |found, expected| {
        Err(StartError::Older {
            path: log_dir.to_owned(),
            found,
            expected,
        })
    };
    if let Some(known) = marker.last_vote()
        && !found.vote.is_some_and(|vote| vote >= known)
    {
        let found = match found.vote {
            Some(vote) => format!("the vote {vote}"),
            None => "no vote".to_owned(),
        };
        return older(found, format!("the vote {known} or a later one"));
    }
    let floor = marker.content().log_floor;
    let next = found.index.next().max(snapshot_next);
    if next < floor {
        return older(format!("{next} entries"), format!("at least {floor}"));
    }
    Ok(())
}

fn check_may_be_empty(marker: &Marker, log_dir: &Path) -> Result<(), StartError> {
    let content = marker.content();
    if content.initialised || content.last_vote.is_some() || content.log_floor > 0 {
        return Err(StartError::Emptied {
            path: log_dir.to_owned(),
            node: libra_proto::types::NodeId(content.node_id),
            floor: content.log_floor,
        });
    }
    Ok(())
}
