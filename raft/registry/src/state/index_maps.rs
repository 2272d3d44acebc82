//! Changes of the maps and counters that the indexes consist of.

use std::collections::{BTreeMap, BTreeSet};

/// Changes the value of `key` in the map. An empty value is removed from the map.
pub(super) fn edit<T: Default + PartialEq>(
    map: &mut BTreeMap<String, T>,
    key: &str,
    change: impl FnOnce(&mut T),
) {
    if let Some(entry) = map.get_mut(key) {
        change(entry);
        if *entry == T::default() {
            map.remove(key);
        }
        return;
    }
    let mut entry = T::default();
    change(&mut entry);
    if entry != T::default() {
        map.insert(key.to_owned(), entry);
    }
}

/// Like [`edit`], for maps with a set for each key.
pub(super) fn edit_at<K: Ord + Clone, T>(
    map: &mut BTreeMap<K, BTreeSet<T>>,
    id: K,
    change: impl FnOnce(&mut BTreeSet<T>),
) {
    let set = map.entry(id.clone()).or_default();
    change(set);
    if set.is_empty() {
        map.remove(&id);
    }
}

pub(crate) fn put<T: Ord>(set: &mut BTreeSet<T>, item: T, present: bool) {
    if present {
        set.insert(item);
    } else {
        set.remove(&item);
    }
}

pub(crate) fn set<T>(map: &mut BTreeMap<String, T>, key: &str, value: T, present: bool) {
    if present {
        map.insert(key.to_owned(), value);
    } else {
        map.remove(key);
    }
}

pub(crate) fn count(total: &mut u64, amount: u64, present: bool) {
    *total = if present {
        total.saturating_add(amount)
    } else {
        total.saturating_sub(amount)
    };
}
