//! The Spark servers that Libra launches itself: the elastic and the exclusive servers of its server groups.
//!
//! A server is in the registry before it is launched. Its controller is the node that looks after it: the owner of its
//! session, or the node that its record names, or else the leader. If another node becomes the controller, it can safely
//! repeat each step: the registry accepts only one driver for a server, and refuses changes that are based on an old
//! revision.
//!
//! `controller` collects what this node observes, and carries out the next step. `decide` chooses the step.

mod controller;
mod decide;

pub use controller::run;
