//! Leases decide which node may act for its sessions, and when a node counts as failed.
//!
//! - On every node, the `renewer` renews the node's [`Lease`] at the leader. The module [`owner`] (the owner of a
//!   lease, not of a session) computes when the lease expires. The `fence` of each session actor blocks all actions
//!   while the lease is expired.
//! - On the leader, the `detector` receives the renewals, and [`clocks`] decides which nodes are down.
//!
//! **Invariant:** before the leader gives a node's sessions to other nodes, the node's lease has expired by the
//! node's own clock. This holds even if messages between node and leader are lost, late or duplicated, as long
//! as the rates of their monotonic clocks differ by less than the margin. No wall clock is read.

mod clocks;
mod detector;
mod fence;
mod held;
mod options;
mod owner;
mod renewer;

pub use clocks::{Clocks, DownNode, LeaseTiming, Liveness, Member, NodeLiveness, Refusal, Renewal};
pub use detector::DetectorHandle;
pub(crate) use detector::detect;
pub(crate) use fence::{Fence, Owner};
pub use held::{Lease, LeaseView};
pub use options::{Options, Setup};
pub use owner::{LeasePeriod, OwnerLease};
pub(crate) use renewer::keep;
