//! The environment of the nodes: namespaces, disks and clocks, and the options of their processes.
//!
//! **Invariant:** a node keeps the same environment over restarts.

use std::path::PathBuf;

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::super::Fault;
use super::super::options::Options;
use super::disks::Disks;
use super::hosts::Hosts;
use super::{Place, clock_library};
use crate::harness::ProcessOptions;

/// The environment of all nodes of a cluster.
#[derive(Debug)]
pub(in super::super) struct Ground {
    /// Network namespaces. `None` on the loopback interface.
    pub(in super::super) hosts: Option<Hosts>,
    /// The nodes' own file systems, if the fault needs them.
    pub(in super::super) disks: Option<Disks>,
    /// Directory with a clock file for each node, if the fault needs fake clocks.
    clocks: Option<TempDir>,
    prefix: Vec<String>,
    env: Vec<(String, String)>,
}

impl Ground {
    /// Creates the environment that a fault needs.
    ///
    /// # Errors
    /// If no directory can be made.
    pub(in super::super) fn new(fault: Fault, options: &Options, place: &Place) -> Result<Self> {
        let clocks = fault.on_own_clocks().then(tempfile::tempdir);
        let small = fault == Fault::DiskFull;
        let own_disks = fault.on_own_disks().then(|| Disks::open(small));
        let no_fsync = options.no_fsync.then(|| "eatmydata".to_owned());
        let off = options.safety_off.iter();
        Ok(Self {
            hosts: (*place == Place::Namespaces).then(Hosts::default),
            disks: own_disks.transpose()?,
            clocks: clocks.transpose()?,
            prefix: no_fsync.into_iter().collect(),
            env: off
                .map(|names| ("SAFETY_OFF".to_owned(), names.clone()))
                .collect(),
        })
    }

    /// Process options of a node. Creates its namespace and disk if necessary.
    ///
    /// # Errors
    /// If a tool fails.
    pub(in super::super) async fn process_options(&mut self, id: u64) -> Result<ProcessOptions> {
        let mut options = match &mut self.hosts {
            Some(hosts) => hosts.process_options(id).await?,
            None => ProcessOptions::default(),
        };
        options.quiet = true;
        options.prefix.extend(self.prefix.iter().cloned());
        options.env.extend(self.env.iter().cloned());
        if let Some(disks) = &mut self.disks {
            options.home = Some(disks.make(id).await?);
        }
        if self.clocks.is_some() {
            self.set_clock(id, 0)?;
            let clock = self.clock(id)?.display().to_string();
            let library = clock_library().context("no libfaketime")?;
            for (key, value) in [
                ("LD_PRELOAD", library.as_str()),
                ("FAKETIME_TIMESTAMP_FILE", clock.as_str()),
                ("FAKETIME_NO_CACHE", "1"),
                ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ] {
                options.env.push((key.to_owned(), value.to_owned()));
            }
        }
        Ok(options)
    }

    /// Sets a node's wall clock this many seconds ahead of the real time (behind it, if negative).
    ///
    /// # Errors
    /// If the nodes have no fake clocks.
    pub(in super::super) fn set_clock(&self, id: u64, seconds: i64) -> Result<()> {
        let clock = self.clock(id)?;
        // Replace the file atomically, because the node reads it all the time.
        let new = clock.with_extension("new");
        std::fs::write(&new, format!("{seconds:+}\n"))?;
        Ok(std::fs::rename(new, clock)?)
    }

    /// The file systems.
    ///
    /// # Errors
    /// If there are none.
    pub(in super::super) fn disks(&self) -> Result<&Disks> {
        self.disks.as_ref().context("nodes have no disks")
    }

    fn clock(&self, id: u64) -> Result<PathBuf> {
        let dir = self.clocks.as_ref().context("nodes have no clocks")?;
        Ok(dir.path().join(id.to_string()))
    }
}
