//! Random commands about nodes, moves and replicas. There are four nodes, and they come up more often than they
//! go down.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::NodeId;

use super::moves::{Move, owner_and_epoch};
use crate::Registry;
use crate::state::records::FEATURE_LEVEL;
use crate::tests::nodes_bench::*;

pub(crate) fn kind(step: &Move, registry: &Registry) -> Kind {
    match step.what {
        47..=51 => registers(step),
        52 => Kind::NodeDown(NodeDown {
            node_id: id(step),
            boot_id: boot(step, registry),
            unreachable: unreachable(step),
        }),
        53 => Kind::DrainNode(DrainNode {
            node_id: id(step),
            boot_id: if step.pick.is_multiple_of(2) {
                String::new()
            } else {
                boot(step, registry)
            },
            draining: step.luck < 6,
            unreachable: unreachable(step),
        }),
        54 if step.luck < 6 => remove(id(step)),
        54 => raise(u32::from(step.pick) % (FEATURE_LEVEL + 3)),
        55..=58 => move_to(
            step.session(),
            step.epoch(registry),
            [0, 1, 2, 3][usize::from(step.pick % 4)],
        ),
        59 | 60 => replicas(step, registry),
        _ => result_replicas(step, registry),
    }
}

fn id(step: &Move) -> u64 {
    1 + u64::from(step.who)
}

fn registers(step: &Move) -> Kind {
    let nobody = step.luck == 11;
    register_as(NodeRecord {
        feature_level: FEATURE_LEVEL + u32::from(step.luck % 3) / 2,
        ..node(
            if nobody { 0 } else { id(step) },
            &format!("boot-{}", step.pick % 3),
        )
    })
}

fn boot(step: &Move, registry: &Registry) -> String {
    let known = registry.node(NodeId(id(step))).filter(|_| step.is_right());
    known.map_or("boot-z".to_owned(), |node| node.boot_id.clone())
}

fn unreachable(step: &Move) -> Vec<Unreachable> {
    let pair = |n: u8| Unreachable {
        node_id: 1 + u64::from((step.pick + n) % 4),
        server: format!("sc://{}", n % 2),
    };
    (0..step.pick % 5).map(pair).collect()
}

/// The owner and another node, for any job.
fn replicas(step: &Move, registry: &Registry) -> Kind {
    let job = step.job(registry);
    let (owner, epoch) = owner_and_epoch(registry, job);
    let epoch = if step.is_right() { epoch } else { epoch + 1 };
    put_replicas(job.0, epoch, &[owner, id(step)])
}

/// New replicas of the oldest result. Its hash is the job id.
fn result_replicas(step: &Move, registry: &Registry) -> Kind {
    let held = (1..=6).flat_map(|node| held_by(registry, node));
    let job = held.min().unwrap_or(1);
    let hash = if step.is_right() { job } else { job + 1 };
    put_result_replicas(job, hash, &[id(step), 5 + u64::from(step.pick % 2)])
}
