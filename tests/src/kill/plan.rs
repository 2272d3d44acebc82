//! Plans how each life of the coordinator ends.

use std::fmt;
use std::time::Duration;

use crate::dice::Dice;

/// The coordinator's fail points, in the order that a statement passes them. The number is the
/// maximum of passes before the kill, which is small for points that are rarely passed.
pub const POINTS: &[(&str, u64)] = &[
    ("queued", 25),
    ("committed-not-sent", 20),
    ("sent-not-answered", 20),
    ("streaming", 120),
    ("cancelling", 3),
    ("stored-not-committed", 20),
    ("committed-not-released", 20),
];

/// Maximum lifetime before a random kill, in ms.
const MAX_LIFETIME_MS: u64 = 1_500;
/// Maximum time from start to a kill during the start, in ms.
const MAX_START_MS: u64 = 400;

/// Why a life ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Cause {
    /// At a fail point. Holds its index in [`POINTS`].
    Point(usize),
    /// By `kill -9` at a random moment.
    Random,
    /// By `kill -9` at a random moment during the start.
    Starting,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Point(at) => f.write_str(POINTS.get(*at).map_or("?", |(name, _)| name)),
            Self::Random => f.write_str("kill -9, random"),
            Self::Starting => f.write_str("kill -9, starting"),
        }
    }
}

/// Planned end of a life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Death {
    /// At a fail point, after this number of passes.
    At { point: usize, passes: u64 },
    /// By `kill -9`, this time after the coordinator was ready.
    After(Duration),
    /// By `kill -9`, this time after the process was started.
    Starting(Duration),
}

impl Death {
    /// Value of the environment variable `FAILPOINTS`.
    pub(crate) fn failpoints(self) -> Option<String> {
        match self {
            Self::At { point, passes } => {
                let (name, _) = POINTS.get(point)?;
                let off = if passes == 0 {
                    String::new()
                } else {
                    format!("{passes}*off->")
                };
                Some(format!("{name}={off}return(kill)"))
            }
            Self::After(_) | Self::Starting(_) => None,
        }
    }
}

/// Plans `kills` deaths in random order: at least `per_point` at each fail point, the rest at
/// random moments.
pub(crate) fn deaths(kills: usize, per_point: usize, dice: &mut Dice) -> Vec<Death> {
    let mut deaths = Vec::new();
    for (point, (_, max_passes)) in POINTS.iter().enumerate() {
        for _ in 0..per_point {
            let passes = dice.below(*max_passes);
            deaths.push(Death::At { point, passes });
        }
    }
    while deaths.len() < kills {
        deaths.push(if dice.once_in(5) {
            Death::Starting(Duration::from_millis(dice.below(MAX_START_MS)))
        } else {
            Death::After(Duration::from_millis(dice.below(MAX_LIFETIME_MS)))
        });
    }
    dice.shuffle(&mut deaths);
    deaths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_point_gets_its_kills_and_the_rest_is_random() {
        let deaths = deaths(100, 5, &mut Dice::new(1, 0));
        assert_eq!(deaths.len(), 100);
        for wanted in 0..POINTS.len() {
            let at = deaths
                .iter()
                .filter(|death| matches!(death, Death::At { point, .. } if *point == wanted));
            assert_eq!(at.count(), 5);
        }
        let text = Death::At {
            point: 3,
            passes: 7,
        }
        .failpoints();
        assert_eq!(text.as_deref(), Some("streaming=7*off->return(kill)"));
        let text = Death::At {
            point: 0,
            passes: 0,
        }
        .failpoints();
        assert_eq!(text.as_deref(), Some("queued=return(kill)"));
    }
}
