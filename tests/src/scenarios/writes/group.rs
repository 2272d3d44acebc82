//! Users who read and write the same tables.

use std::cell::RefCell;

use anyhow::Result;
use tempfile::TempDir;

use super::places::Places;
use super::user::{Port, User};
use crate::dice::Dice;
use crate::harness::{Cluster, Marker};
use crate::report::Report;

const NAMES: [&str; 3] = ["ana", "ben", "cid"];

/// A user, by number, and a port.
pub(super) type Seat = (usize, Port);

/// A user for each place, but at least two users. No other group uses their tables.
pub(super) struct Group<'a> {
    pub(super) users: Vec<User>,
    pub(super) cluster: &'a Cluster,
    /// Prefix of the table names.
    pub(super) tables: String,
    /// For the checkpoints of streaming queries.
    pub(super) folder: TempDir,
    pub(super) report: &'a RefCell<Report>,
    seats: Vec<[Seat; 2]>,
}

impl<'a> Group<'a> {
    pub(super) fn open(
        number: usize,
        places: &'a Places,
        report: &'a RefCell<Report>,
    ) -> Result<Self> {
        let named = NAMES.iter().zip(places.all.iter().cycle());
        let users = named
            .take(places.all.len().max(2))
            .map(|(name, place)| User::open(&format!("{name}-{number}"), &places.cluster, place));
        let users: Vec<User> = users.collect::<Result<_>>()?;
        Ok(Self {
            seats: all_seats(users.len()),
            users,
            cluster: &places.cluster,
            tables: format!("writes_{}", Marker::new()),
            folder: tempfile::tempdir()?,
            report,
        })
    }

    /// Counts a check of this kind. `fault` describes what it has found.
    pub(super) fn count(&self, kind: &str, fault: Option<String>) {
        let mut report = self.report.borrow_mut();
        report.add(format!("checks: {kind}"), 1);
        if let Some(fault) = fault {
            report.add(format!("wrong: {kind}"), 1);
            report.broken(format!("{kind}: {fault}"));
        }
    }

    /// Chooses two users and their ports for a turn. Successive turns get all combinations.
    pub(super) fn seats(&self, turn: usize) -> [Seat; 2] {
        self.seats[turn % self.seats.len()]
    }
}

/// All pairs of users and ports, in an order that looks random and is always the same.
fn all_seats(users: usize) -> Vec<[Seat; 2]> {
    let seats = (0..users).flat_map(|user| Port::ALL.map(|port| (user, port)));
    let seats: Vec<Seat> = seats.collect();
    let pairs = seats
        .iter()
        .flat_map(|one| seats.iter().map(|other| [*one, *other]));
    let mut pairs: Vec<[Seat; 2]> = pairs.filter(|[one, other]| one.0 != other.0).collect();
    Dice::new(1, 0).shuffle(&mut pairs);
    pairs
}
