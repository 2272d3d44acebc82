//! Groups of nodes, their network and their load.

mod group;
mod load;
mod net;

pub(crate) use group::{Group, address, peers, run};
pub(crate) use load::Load;
pub(crate) use net::Cut;

pub(crate) use crate::support::{
    LIMIT, large_text, named, pool_name, pools, propose_all, put_pool, read_pools, until,
};
