//! Chooses the node that will own a session.
//!
//! **Invariant:** pure, and the only place that chooses an owner. The choice depends only on the number of sessions of
//! each node, and on the nodes that must be avoided.

use std::collections::BTreeMap;

/// Number of sessions of each node that is UP.
pub(crate) type Load = BTreeMap<u64, usize>;

/// The node with the fewest sessions. In a tie, the lowest id wins. A `barred` node is only chosen if all nodes are
/// barred, because a session needs an owner. `None` if there are no nodes.
pub(crate) fn place(load: &Load, barred: impl Fn(u64) -> bool) -> Option<u64> {
    let order = |(node, sessions): &(&u64, &usize)| (barred(**node), **sessions, **node);
    load.iter().min_by_key(order).map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn load(of: &[(u64, usize)]) -> Load {
        of.iter().copied().collect()
    }

    #[test]
    fn placement_picks_the_least_loaded_node_then_the_lowest_id() {
        type Case<'a> = (&'a [(u64, usize)], &'a [u64], Option<u64>);
        let cases: [Case; 8] = [
            (&[], &[], None),
            (&[(1, 9)], &[], Some(1)),
            (&[(1, 2), (2, 1), (3, 2)], &[], Some(2)),
            (&[(1, 2), (2, 1), (3, 1)], &[], Some(2)),
            (&[(7, 0), (5, 0), (6, 0)], &[], Some(5)),
            (&[(1, 0), (2, 5), (3, 4)], &[1], Some(3)),
            // All nodes are barred, so the bar is ignored.
            (&[(1, 1), (2, 0)], &[1, 2], Some(2)),
            (&[(1, 1)], &[1, 9], Some(1)),
        ];
        for (of, barred, expected) in cases {
            let placed = place(&load(of), |node| barred.contains(&node));
            assert_eq!(placed, expected, "{of:?} without {barred:?}");
        }
    }

    proptest! {
        #[test]
        fn new_sessions_spread_evenly_from_any_initial_load(
            before in proptest::collection::btree_map(1..9_u64, 0..20_usize, 1..6),
            sessions in 1..60_usize,
        ) {
            let mut after = before.clone();
            for _ in 0..sessions {
                let node = place(&after, |_| false).unwrap();
                prop_assert_eq!(Some(node), place(&after.clone(), |_| false));
                *after.get_mut(&node).unwrap() += 1;
            }
            let fewest = *after.values().min().unwrap();
            for (node, n) in &after {
                // A node that got new sessions has at most one session more than the node with the fewest.
                prop_assert!(*n <= fewest + 1 || before[node] == *n, "{before:?} -> {after:?}");
            }
            prop_assert_eq!(after.values().sum::<usize>(), before.values().sum::<usize>() + sessions);
        }
    }
}
