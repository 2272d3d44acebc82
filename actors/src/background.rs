//! An actor that runs a loop in the background. If the loop ends, the actor crashes, and its supervisor restarts it.

use futures::future::BoxFuture;
use ractor::{Actor, ActorProcessingErr, ActorRef};

use crate::pump::AbortOnDrop;

/// An actor that runs a loop. The string is the error with which the actor crashes when the loop ends.
pub(crate) struct Background(pub(crate) &'static str);

pub(crate) struct Ended;

impl Actor for Background {
    type Msg = Ended;
    type State = AbortOnDrop;
    type Arguments = BoxFuture<'static, ()>;

    async fn pre_start(
        &self,
        me: ActorRef<Ended>,
        work: BoxFuture<'static, ()>,
    ) -> Result<AbortOnDrop, ActorProcessingErr> {
        let task = tokio::spawn(async move {
            // Reports the end of the loop, even if it ends with a panic.
            let _notify = NotifyOnDrop(me);
            work.await;
        });
        Ok(AbortOnDrop::new(task))
    }

    async fn handle(
        &self,
        _me: ActorRef<Ended>,
        _message: Ended,
        _state: &mut AbortOnDrop,
    ) -> Result<(), ActorProcessingErr> {
        Err(self.0.into())
    }
}

struct NotifyOnDrop(ActorRef<Ended>);

impl Drop for NotifyOnDrop {
    fn drop(&mut self) {
        // This fails if the actor has stopped. Then nobody needs the message.
        let _ = self.0.cast(Ended);
    }
}
