//! The replicated registry: the state that all coordinators share.
//!
//! - [`registry`]: the pure state machine, the crate `libra-registry`.
//! - [`Node`] and [`Handle`]: replicate the registry with Raft. They propose commands, read the registry, and
//!   subscribe to changes.
//! - [`Dial`] and [`RaftService`]: connections between nodes. The user of this crate opens and serves them.
//! - [`store`]: log, vote and snapshots on disk, and the checks of a data directory.
//!
//! **Invariant:** when a command is answered, it is durable, and every node applies the same commands in the same
//! order. Nothing outside this crate uses openraft or sled.

mod error;
mod events;
mod failure;
mod feed;
mod formation;
mod groups;
mod handle;
mod lack_of_space;
mod lock;
mod membership;
mod metrics;
mod network;
mod node;
mod options;
mod service;
pub mod store;
mod succession;
mod type_config;

pub use error::{
    ChangeError, FatalError, FormError, Outcome, ProposeError, ReadError, SnapshotError, StartError,
};
pub use events::{EventPage, Events, EventsError};
pub use feed::{ChangeFeed, FeedEvent};
pub use handle::{Handle, TakenSnapshot};
pub use lack_of_space::is_lack_of_space;
pub use libra_registry as registry;
pub use lock::DirLock;
pub use metrics::{Formation, Member, Role, Status};
pub use network::connector::{Dial, InvalidAddress, endpoint};
pub use network::secret::{NodeChannel, NodeSecret, SECRET_HEADER};
pub use node::Node;
pub use options::{
    DiskPolicy, FATAL_EXIT_STATUS, FatalHook, NO_SPACE_EXIT_STATUS, Options, SnapshotPolicy,
};
pub use service::{RaftService, Sender, Service};
pub use store::{NewestSyncs, SyncTimes};
pub use succession::Predecessor;
