//! Chooses the nodes that store the result of a running statement.
//!
//! **Invariant:** pure. The list begins with the owner, and contains no node twice. After the session has moved, the
//! old owner stays in the list while it is UP or DRAINING, because only the old owner certainly has everything that
//! was written. If the old owner is DOWN, another node with a replica stays, if there is one.

/// The owner of a statement, and the nodes that can store its result.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReplicaCandidates<'a> {
    pub(crate) job: u64,
    pub(crate) owner: u64,
    /// Ids of the nodes that are UP, in ascending order.
    pub(crate) up: &'a [u64],
    /// Ids of the nodes that are UP or DRAINING, in ascending order.
    pub(crate) working: &'a [u64],
    /// Wanted number of replicas; 0 counts as 1.
    pub(crate) wanted: usize,
}

/// Returns the nodes that store the result. `before` contains the nodes that have stored it so far, the old owner
/// first. The list is filled in this order, up to the wanted number:
/// 1. the owner
/// 2. the nodes of `before` that are UP
/// 3. other nodes that are UP, starting with a different node for each statement, which spreads the replicas
///
/// One more node is added in two cases: the list lacks the old owner although that node is UP or DRAINING, or no node
/// in the list has the part of the result that was written so far.
pub(super) fn choose(candidates: &ReplicaCandidates<'_>, before: &[u64]) -> Vec<u64> {
    let others: Vec<u64> = after(candidates.owner, candidates.up).collect();
    let skip = usize::try_from(candidates.job).unwrap_or(usize::MAX) % others.len().max(1);
    let ring = others.iter().cycle().skip(skip).take(others.len());
    let kept = before.iter().filter(|node| candidates.up.contains(node));
    let mut chosen = vec![candidates.owner];
    for node in kept.chain(ring) {
        if chosen.len() >= candidates.wanted {
            break;
        }
        if !chosen.contains(node) {
            chosen.push(*node);
        }
    }
    let works = |node: &u64| candidates.up.contains(node) || candidates.working.contains(node);
    match before.first().filter(|first| works(first)) {
        // The other nodes in the list may not have all of the result yet.
        Some(first) if !chosen.contains(first) => chosen.push(*first),
        Some(_) => {}
        None if chosen.iter().any(|node| before.contains(node)) => {}
        None => {
            let of = |set: &[u64]| before.iter().copied().find(|node| set.contains(node));
            chosen.extend(of(candidates.up).or_else(|| of(candidates.working)));
        }
    }
    chosen
}

/// All nodes except `owner`, in the order of their ids: first those after `owner`, then those before.
fn after(owner: u64, nodes: &[u64]) -> impl Iterator<Item = u64> {
    let (above, below) = (
        nodes.iter().filter(move |node| **node > owner),
        nodes.iter().filter(move |node| **node < owner),
    );
    above.chain(below).copied()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn candidates<'a>(job: u64, owner: u64, up: &'a [u64], wanted: usize) -> ReplicaCandidates<'a> {
        ReplicaCandidates {
            job,
            owner,
            up,
            working: up,
            wanted,
        }
    }

    #[test]
    fn consecutive_statements_get_their_replicas_on_different_nodes() {
        let up = [1, 2, 3, 4];
        let first = |job, owner, wanted| choose(&candidates(job, owner, &up, wanted), &[]);
        assert_eq!(first(0, 2, 2), [2, 3]);
        assert_eq!(first(1, 2, 2), [2, 4]);
        assert_eq!(first(2, 2, 2), [2, 1]);
        assert_eq!(first(3, 2, 2), [2, 3]);
        assert_eq!(first(1, 2, 3), [2, 4, 1]);
        assert_eq!(first(7, 4, 0), [4], "none wanted is one");
        assert_eq!(first(7, 4, 1), [4]);
        assert_eq!(first(0, 4, 99), [4, 1, 2, 3], "no more than there are");
        assert_eq!(
            choose(&candidates(5, 1, &[], 2), &[]),
            [1],
            "a registry without nodes"
        );
        assert_eq!(
            choose(&candidates(5, 9, &[1], 2), &[]),
            [9, 1],
            "the owner need not be UP"
        );
    }

    #[test]
    fn an_existing_replica_is_kept_after_its_session_moves() {
        let up = [1, 2, 3];
        let moved = |to, wanted, before: &[u64]| choose(&candidates(0, to, &up, wanted), before);
        assert_eq!(moved(2, 2, &[9, 3]), [2, 3], "the dead owner goes");
        assert_eq!(moved(3, 2, &[9, 3]), [3, 1], "the new owner has a replica");
        assert_eq!(moved(3, 2, &[1, 2]), [3, 1], "the old owner has the most");
        assert_eq!(
            moved(3, 1, &[1]),
            [3, 1],
            "the only replica is kept beside the new one"
        );
        assert_eq!(moved(3, 1, &[9]), [3], "nobody is left that has one");
        let draining = ReplicaCandidates {
            working: &[1, 2, 3, 4],
            ..candidates(0, 2, &[2, 3], 2)
        };
        assert_eq!(choose(&draining, &[4]), [2, 3, 4]);
        assert_eq!(
            choose(&draining, &[4, 3]),
            [2, 3, 4],
            "the old owner drains"
        );
        assert_eq!(
            choose(&draining, &[4, 2]),
            [2, 3, 4],
            "to one with a replica"
        );
        assert_eq!(
            choose(&draining, &[9, 4]),
            [2, 3, 4],
            "the old owner is dead"
        );
        assert_eq!(choose(&draining, &[9, 4, 3]), [2, 3], "one is enough then");
        assert_eq!(
            moved(3, 1, &[1, 3]),
            [3, 1],
            "the owner's replica may be short"
        );
    }

    fn nodes() -> impl Strategy<Value = BTreeSet<u64>> {
        proptest::collection::btree_set(1..8_u64, 0..6)
    }

    proptest! {
        #[test]
        fn replicas_are_always_placed_on_enough_distinct_nodes(
            (job, owner, wanted) in (0..50_u64, 1..8_u64, 0..5_usize),
            (up, draining, before) in (nodes(), nodes(), proptest::collection::vec(1..8_u64, 0..4)),
        ) {
            let working: Vec<u64> = up.union(&draining).copied().collect();
            let up: Vec<u64> = up.into_iter().collect();
            let candidates = ReplicaCandidates { job, owner, up: &up, working: &working, wanted };
            let chosen = choose(&candidates, &before);
            prop_assert_eq!(chosen.first(), Some(&owner));
            let distinct: BTreeSet<u64> = chosen.iter().copied().collect();
            prop_assert_eq!(distinct.len(), chosen.len(), "somebody twice in {:?}", chosen);
            prop_assert!(chosen.iter().skip(1).all(|node| working.contains(node)));
            let possible = up.iter().filter(|node| **node != owner).count() + 1;
            let expected = wanted.clamp(1, possible);
            prop_assert!(chosen.len() == expected || chosen.len() == expected + 1);
            let has_replica = |node: &u64| before.contains(node);
            let works = |node: &&u64| working.contains(node);
            let old_owner = before.first().filter(works);
            prop_assert!(old_owner.is_none_or(|node| chosen.contains(node)), "the old owner left out");
            if chosen.len() > expected {
                let listed: Vec<u64> = chosen.iter().copied().take(expected).collect();
                let needed = match old_owner {
                    Some(node) => !listed.contains(node),
                    None => !listed.iter().any(has_replica),
                };
                prop_assert!(needed, "one more without need");
            }
            let alive = before.iter().any(|node| working.contains(node) || *node == owner);
            prop_assert_eq!(chosen.iter().any(has_replica), alive);
        }
    }
}
