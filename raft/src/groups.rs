//! Groups commands that arrive at the same time: each group becomes one log entry, and one message to the
//! leader.

/// Maximum number of commands in a group.
pub(crate) const MAX_GROUP_COMMANDS: usize = 256;
/// Overhead of each command in a group, in bytes.
const FRAME_BYTES: usize = 4;

/// Divides commands into groups of at most `limit` bytes, and keeps their order. A command that is larger than `limit`
/// gets a group of its own.
pub(crate) fn groups<T>(
    commands: impl IntoIterator<Item = T>,
    bytes_of: impl Fn(&T) -> usize,
    limit: usize,
) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    let mut group_bytes = 0;
    for command in commands {
        let bytes = bytes_of(&command) + FRAME_BYTES;
        group_bytes += bytes;
        match groups.last_mut() {
            Some(group) if group_bytes <= limit => group.push(command),
            Some(_) | None => {
                group_bytes = bytes;
                groups.push(vec![command]);
            }
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_batched_up_to_the_byte_limit() {
        let groups = |limit| groups([3, 4, 3, 9, 20, 0, 0], |bytes| *bytes, limit);
        assert_eq!(
            groups(10 + 3 * FRAME_BYTES),
            [vec![3, 4, 3], vec![9], vec![20], vec![0, 0]]
        );
        assert_eq!(groups(0).len(), 7);
    }
}
