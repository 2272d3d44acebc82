//! Ends the process if a background task panics.
//!
//! Without such a task, a node would look healthy, but a part of its work would stop. After the exit, the other nodes
//! take over as after any crash, and the node's parent process starts it again.

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use futures::future::lazy;
use tokio_util::task::AbortOnDropHandle;

use crate::failpoint;

/// Exit code of the process. Rust's own code for a panic.
pub const EXIT_PANIC: i32 = 101;

/// Runs a task that lives as long as its node, and that no actor supervises. If the task panics, logs `name` and ends
/// the process. `name` is also a fail point at the start of the task.
pub fn exit_on_panic<T>(
    name: &'static str,
    task: impl Future<Output = T>,
) -> impl Future<Output = T> {
    let task = lazy(move |_| failpoint::hit(name)).then(|()| task);
    // Nothing sees the task's data after a panic, because the process ends.
    AssertUnwindSafe(task).catch_unwind().map(move |ended| {
        ended.unwrap_or_else(|_| {
            tracing::error!(task = name, "a background task panicked; exiting");
            std::process::exit(EXIT_PANIC)
        })
    })
}

/// Starts a task under [`exit_on_panic`]. The task ends when its handle is dropped.
pub fn spawn_task(
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(exit_on_panic(name, task)))
}
