//! Moves sessions to other nodes, as an operator does.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use libra_proto::admin::MoveSessionRequest;
use tokio::time::Instant;

use super::super::testbed::Testbed;
use crate::harness::sleep_for;

/// Pause between two moves: about the time that a new owner needs to start.
const PAUSE: Duration = Duration::from_millis(100);
/// Time limit for all moves.
const DONE_WITHIN: Duration = Duration::from_secs(40);

/// Moves probed sessions in turn, each from its owner to the node after that one.
///
/// # Errors
/// If a move is refused, or the moves take too long.
pub(super) async fn move_sessions(testbed: &Testbed, moves: usize) -> Result<()> {
    let nodes = testbed.cluster.running();
    let via = *nodes.first().context("nobody runs")?;
    let mut admin = testbed.cluster.admin(via).await?;
    let deadline = Instant::now() + DONE_WITHIN;
    for session in testbed.sessions.iter().cycle().take(moves) {
        ensure!(Instant::now() < deadline, "{moves} moves took too long");
        let owners = testbed.cluster.owners().await?;
        let owns = owners.iter().find(|(_, owned)| owned.contains(session));
        let owner = owns.map_or(0, |(owner, _)| *owner);
        let next = nodes.iter().find(|node| **node > owner);
        let request = MoveSessionRequest {
            session_id: session.clone(),
            to_node: *next.unwrap_or(&via),
            epoch: 0,
        };
        admin.move_session(request).await?;
        sleep_for(PAUSE).await;
    }
    Ok(())
}
