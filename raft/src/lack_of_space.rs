//! Tells a full disk from a failed one. A node must stop after both, but only the first can pass without a repair.

use std::error::Error;
use std::io;
use std::iter::successors;

use rustix::io::Errno;

/// Whether the error, or one of its causes, says that a disk or a quota is full.
pub fn is_lack_of_space(error: &(dyn Error + 'static)) -> bool {
    // openraft and sled keep only the text of an error.
    let texts = [Errno::NOSPC, Errno::DQUOT].map(|it| io::Error::from(it).to_string());
    let texts = texts
        .each_ref()
        .map(|it| it.split(" (").next().unwrap_or(it));
    successors(Some(error), |it| (*it).source())
        .any(|error| texts.iter().any(|it| error.to_string().contains(it)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::FatalError;

    #[test]
    fn a_lack_of_space_is_recognized_in_causes_and_in_texts() {
        let sync = |errno: Errno| FatalError::Sync {
            source: errno.into(),
        };
        assert!(is_lack_of_space(&sync(Errno::NOSPC)));
        assert!(is_lack_of_space(&sync(Errno::DQUOT)));
        assert!(!is_lack_of_space(&sync(Errno::IO)));
        // sled repeats its first error in this form.
        let reason = format!("when writing logs: {:?}", io::Error::from(Errno::NOSPC));
        assert!(is_lack_of_space(&FatalError::Raft { reason }));
    }
}
