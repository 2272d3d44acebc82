//! What the leader remembers of a group's past.
//!
//! PURE.

use std::collections::{BTreeMap, VecDeque};

use crate::group::{Group, Server};

/// A group grows only for a demand that has lasted this long.
pub(crate) const UP_AFTER_MS: u64 = 5_000;

#[derive(Debug, Default)]
pub(crate) struct History {
    began_at_ms: Option<u64>,
    last_use: u64,
    /// Each demand, with the last time at which it was reached, in order of decreasing demand.
    peaks: VecDeque<(u64, u32)>,
    /// Times and demands of the last [`UP_AFTER_MS`], while a server was ready.
    recent: VecDeque<(u64, u32)>,
    /// Since when statements have waited on each server without a break.
    full_since_ms: BTreeMap<String, u64>,
    pub(crate) drained_at_ms: Option<u64>,
}

impl History {
    pub(crate) fn record(&mut self, group: &Group, now_ms: u64) {
        let demand = group.demand().servers;
        self.began_at_ms.get_or_insert(now_ms);
        let peak = demand.max((group.last_use > self.last_use).into());
        self.last_use = self.last_use.max(group.last_use);
        self.peaks.retain(|(_, earlier)| *earlier > peak);
        self.peaks.push_back((now_ms, peak));

        if group.count(Server::is_ready) == 0 {
            // A queue that has grown during a cold start says little about the load.
            self.recent.clear();
        } else {
            // Leave out suspended sessions: after a cold start, they wait to be restored, not for slots.
            let placed = group.sessions.iter().filter(|it| it.server.is_some());
            self.recent
                .push_back((now_ms, group.demand_of(placed).servers));
        }
        while self
            .recent
            .get(1)
            .is_some_and(|it| it.0 + UP_AFTER_MS <= now_ms)
        {
            self.recent.pop_front();
        }

        let waiters = group.sessions.iter().filter(|it| it.waiting > 0);
        let full = waiters.filter_map(|it| Some(&group.servers[it.server?].id));
        self.full_since_ms
            .retain(|id, _| full.clone().any(|it| it == id));
        for id in full {
            if !self.full_since_ms.contains_key(id) {
                self.full_since_ms.insert(id.clone(), now_ms);
            }
        }
    }

    /// The lowest demand of the last [`UP_AFTER_MS`]. `None` unless a server was ready all that time.
    pub(crate) fn lasting_demand(&self, now_ms: u64) -> Option<u32> {
        self.recent
            .front()
            .filter(|it| it.0 + UP_AFTER_MS <= now_ms)?;
        self.recent.iter().map(|it| it.1).min()
    }

    /// The highest demand of the last `period_ms`. `None` if this leader has not seen all of that time.
    pub(crate) fn highest_demand(&self, period_ms: u64, now_ms: u64) -> Option<u32> {
        let from_ms = now_ms.checked_sub(period_ms)?;
        self.began_at_ms.filter(|it| *it <= from_ms)?;
        self.peaks.iter().find(|it| it.0 >= from_ms).map(|it| it.1)
    }

    /// For how long statements have waited on the server without a break.
    pub(crate) fn full_for_ms(&self, server: &Server, now_ms: u64) -> u64 {
        self.full_since_ms
            .get(&server.id)
            .map_or(0, |since| now_ms.saturating_sub(*since))
    }
}
