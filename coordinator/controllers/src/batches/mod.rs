//! Batches: programs that run as with `spark-submit`.
//!
//! A batch is in the registry before its driver is launched. While this node leads the cluster, `controller` gives
//! queued batches a driver, and watches the drivers. If another node becomes the leader, it can safely repeat each
//! step: the registry admits only one driver for a batch, and the driver asks before the program starts.
//!
//! - `decide` has the rules: which batch is next, and what follows from the state of a driver.
//! - `restarts` confirms that a program has ended, and ends the pauses before restarts.
//! - The driver is the class `BatchDriver` of `coordinator/spark-plugin`.

mod controller;
mod decide;
mod launch;
mod restarts;

pub use controller::run;
