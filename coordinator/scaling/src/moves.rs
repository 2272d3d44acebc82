//! Gives suspended sessions a server, and moves waiting sessions to servers with free slots.
//!
//! PURE.

use std::cmp::Reverse;

use crate::group::{Decision, Group, Server, Session, Stage};
use crate::history::History;

/// Sessions leave a server whose queue has not been empty for this long. The wait of a single statement is not used,
/// because short statements never wait that long.
const MOVE_AFTER_MS: u64 = 1_000;
/// Minimum time between two moves of a session for load.
const MOVE_INTERVAL_MS: u64 = 30_000;
/// A server restores at most so many sessions at a time.
const MAX_ARRIVALS: u32 = 2;

/// What a server will have when the moves are done.
#[derive(Clone, Copy, Default)]
struct Outlook {
    /// It is about to drain or end.
    is_closing: bool,
    waiting: u32,
    arrivals: u32,
    /// Sessions that have work.
    sessions: u32,
}

/// `scaling` = what has just been decided about the servers.
pub(crate) fn decide(
    group: &Group,
    scaling: &[Decision],
    history: &History,
    now_ms: u64,
) -> Vec<Decision> {
    let is_due = |it: &Session| match it.server.map(|server| &group.servers[server]) {
        None => true,
        Some(server) => {
            it.waiting > 0
                && !it.is_pinned
                && it.arrives_at.is_none()
                && server.is_active()
                && !server.is_down
                && it.moved_ago_ms.is_none_or(|ago| ago >= MOVE_INTERVAL_MS)
                && history.full_for_ms(server, now_ms) >= MOVE_AFTER_MS
        }
    };
    let mut due: Vec<_> = group
        .sessions
        .iter()
        .enumerate()
        .filter(|it| is_due(it.1))
        .collect();
    if due.is_empty() {
        return Vec::new();
    }
    due.sort_by_key(|(_, it)| Reverse(it.waited_ms));
    let mut outlooks = vec![Outlook::default(); group.servers.len()];
    for session in &group.sessions {
        if let Some(server) = session.arrives_at.or(session.server) {
            outlooks[server].add(session, session.arrives_at.is_some());
        }
    }
    for decision in scaling {
        if let Decision::Drain(server, _) | Decision::End(server, _) | Decision::GiveUp(server) =
            decision
        {
            outlooks[*server].is_closing = true;
        }
    }
    let mut moves = Vec::new();
    for (index, session) in due {
        let to = match session.server {
            None => server_for_suspended(group, &outlooks, session),
            Some(from) => server_with_free_slots(group, &outlooks, session, from),
        };
        let Some(to) = to else { continue };
        outlooks[to].add(session, true);
        if let Some(from) = session.server {
            outlooks[from].waiting -= session.waiting;
            outlooks[from].sessions -= 1;
        }
        moves.push(Decision::Move { session: index, to });
    }
    moves
}

impl Outlook {
    fn add(&mut self, session: &Session, arrives: bool) {
        // A session that arrives between two of its statements will need a slot too.
        self.waiting += session.waiting.max(arrives.into());
        self.arrivals += u32::from(arrives);
        self.sessions += 1;
    }

    /// The slots that are free for the session and not assigned to others. Negative if statements will wait.
    fn headroom(&self, server: &Server, session: &Session) -> i64 {
        let free = server.free_slots.get(session.pool).copied().unwrap_or(0);
        i64::from(free) - i64::from(self.waiting)
    }
}

/// Chooses a server for a suspended session. A warming server qualifies only if it is the group's only one: it may
/// never get an executor, and statements that have started there cannot move.
fn server_for_suspended(group: &Group, outlooks: &[Outlook], session: &Session) -> Option<usize> {
    let is_alone = group.count(|it| it.stage != Stage::Ending) == 1;
    with_most_headroom(group, outlooks, session, |it| {
        it.is_ready() || is_alone && it.stage == Stage::Warming && !it.lacks_capacity
    })
}

fn server_with_free_slots(
    group: &Group,
    outlooks: &[Outlook],
    session: &Session,
    from: usize,
) -> Option<usize> {
    let present = &group.servers[from];
    // A session that is alone on its server stays, unless statements that others left behind take all the slots.
    let waits_for_others =
        present.taken > session.running && (outlooks[from].sessions > 1 || session.running == 0);
    if !waits_for_others
        || outlooks[from].headroom(present, session) >= 0
        || present.catalog.is_none()
    {
        return None;
    }
    let to = with_most_headroom(group, outlooks, session, |it| {
        it.is_ready() && it.catalog == present.catalog
    })?;
    (outlooks[to].headroom(&group.servers[to], session) > 0).then_some(to)
}

fn with_most_headroom(
    group: &Group,
    outlooks: &[Outlook],
    session: &Session,
    fits: impl Fn(&Server) -> bool,
) -> Option<usize> {
    let servers = group.servers.iter().zip(outlooks).enumerate();
    servers
        .filter(|(_, (it, outlook))| {
            fits(it)
                && it.is_active()
                && !it.is_down
                && !outlook.is_closing
                && outlook.arrivals < MAX_ARRIVALS
        })
        .min_by_key(|(_, (it, outlook))| (Reverse(outlook.headroom(it, session)), it.is_outdated))
        .map(|(index, _)| index)
}
