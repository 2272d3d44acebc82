//! Forwards the registry's change feed to an actor, one batch of changes at a time. The next batch is read only
//! after the actor has handled the last one, so the mailbox stays short.

use ractor::{ActorRef, Message};
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

use crate::panic_exit::spawn_task;
use crate::ports::{Feed, RegistryPort};

/// Dropping this value tells the pump that the actor has handled the batch.
#[derive(Debug)]
pub(crate) struct Handled(#[expect(dead_code, reason = "held for its drop")] oneshot::Sender<()>);

/// Dropping this value aborts the task, so that no task outlives the actor that started it.
pub(crate) type AbortOnDrop = AbortOnDropHandle<()>;

/// Starts a task that forwards the change feed to an actor. The first message is [`Feed::Lagged`], so that the
/// actor begins by reading the whole registry. The task ends when the returned value is dropped.
pub(crate) fn start<M: Message>(
    registry: &dyn RegistryPort,
    to: &ActorRef<M>,
    wrap: fn(Feed, Handled) -> M,
) -> AbortOnDrop {
    let (mut feed, to) = (registry.subscribe(), to.clone());
    spawn_task("actor-feed", async move {
        let mut item = Feed::Lagged;
        loop {
            let closed = item == Feed::Closed;
            let (handled, done) = oneshot::channel();
            if to.cast(wrap(item, Handled(handled))).is_err() || closed {
                return;
            }
            // Waits until the actor drops `Handled`. Nothing is ever sent, so this always returns an error.
            let _ = done.await;
            item = feed.next().await;
        }
    })
}
