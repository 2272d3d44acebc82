//! Spark servers and applications, and what Libra asks them.

pub(crate) mod applications;
pub(crate) mod endpoints;
pub(crate) mod locks;
pub(crate) mod names;
pub(crate) mod operations;
pub(crate) mod plugin_state;
pub(crate) mod promises;
