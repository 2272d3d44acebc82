//! Mutates seeds at random, without knowledge of the parser.
//!
//! **Invariant:** the random seed determines every input.

use libra_tests::rng::Rng;

/// Maximum length of an input, in bytes.
const MAX_LENGTH: usize = 64 << 10;
/// Tokens that often break parsers.
const TOKENS: [&[u8]; 24] = [
    b"\0",
    b"\xff\xff\xff\xff",
    b"\xff\xff\xff\x7f",
    b"\0\0\0\x80",
    b"-1",
    b"0",
    b"1e999",
    b"NaN",
    b"18446744073709551616",
    b"\"",
    b"'",
    b"\\u0000",
    b"\xed\xa0\x80",
    b"\xf0\x9f\x92\xa5",
    b"%",
    b"%00",
    b"&&",
    b"=",
    b": ",
    b"\n  - ",
    b"<!--",
    b"]]>",
    b"&lt;",
    b"../",
];

/// Generates inputs.
pub(super) struct Mutator {
    rng: Rng,
    seeds: Vec<Vec<u8>>,
}

impl Mutator {
    pub(super) fn new(seed: u64, seeds: Vec<Vec<u8>>) -> Self {
        Self {
            rng: Rng::new(seed, 0),
            seeds,
        }
    }

    /// Returns a seed with one to eight changes.
    pub(super) fn next(&mut self) -> Vec<u8> {
        let mut input = self.any_seed();
        for _ in 0..=self.below(8) {
            self.change(&mut input);
        }
        input.truncate(MAX_LENGTH);
        input
    }

    fn any_seed(&mut self) -> Vec<u8> {
        self.rng.one_of(&self.seeds).cloned().unwrap_or_default()
    }

    fn change(&mut self, input: &mut Vec<u8>) {
        let (from, to) = self.range(input.len());
        match self.below(9) {
            0 => {
                if let Some(byte) = input.get_mut(from) {
                    *byte ^= 1 << (to % 8);
                }
            }
            1 => {
                let any = self.below(256) as u8;
                if let Some(byte) = input.get_mut(from) {
                    *byte = any;
                }
            }
            2 => drop(input.drain(from..to)),
            3 => input.truncate(from),
            4 => {
                let twice = input[from..to].to_vec();
                input.splice(from..from, twice);
            }
            5 => {
                let many = self.below(200) + 1;
                let piece = input[from..to.min(from + 16)].repeat(many);
                input.splice(from..from, piece);
            }
            6 | 7 => {
                let token = TOKENS[self.below(TOKENS.len())];
                let end = if self.below(2) == 0 { from } else { to };
                input.splice(from..end, token.iter().copied());
            }
            _ => {
                let other = self.any_seed();
                let (a, b) = self.range(other.len());
                input.splice(from..to, other[a..b].iter().copied());
            }
        }
    }

    /// A random range within `length`.
    fn range(&mut self, length: usize) -> (usize, usize) {
        let from = self.below(length + 1);
        let longest = if self.below(4) == 0 { length } else { 8 };
        let to = (from + self.below(longest + 1)).min(length);
        (from, to)
    }

    fn below(&mut self, limit: usize) -> usize {
        self.rng.below(limit as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutations_are_varied_and_deterministic_for_a_seed() {
        let make = |seed| {
            let mut mutator = Mutator::new(seed, vec![b"hello".to_vec(), b"world".to_vec()]);
            (0..200).map(|_| mutator.next()).collect::<Vec<_>>()
        };
        assert_eq!(make(7), make(7));
        assert_ne!(make(7), make(8));
        let unique: std::collections::BTreeSet<_> = make(7).into_iter().collect();
        assert!(unique.len() > 150, "{}", unique.len());
    }
}
