//! How limits are divided between users. The registry divides the cluster's limits. Each node divides its own limits.

/// Upper bound for the configured maximum length of a statement, in bytes. It is the same on all nodes, because the
/// leader and its followers must accept every statement that one of them accepts.
pub const MAX_STATEMENT_BYTES: usize = 8 << 20;
/// 100% of a limit, in thousandths, which is the unit of `user-share`.
const WHOLE: u64 = 1_000;
/// The reserve for administrators is the limit divided by this number.
const RESERVE_DIVISOR: u64 = 10;

/// How much of `limit` one user can hold, at least 1. `share` is the setting `libra.limits.user-share`, in thousandths.
pub fn user_share(limit: u64, share: u64) -> u64 {
    match share {
        WHOLE.. => limit,
        share => limit.saturating_mul(share).div_ceil(WHOLE).max(1),
    }
}

/// How much administrators can hold when all others together have reached `limit`.
pub fn admin_reserve(limit: u64) -> u64 {
    (limit / RESERVE_DIVISOR).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_per_user_quota_is_rounded_up() {
        for (limit, share, expected) in [
            (10, 500, 5),
            (10, 1_000, 10),
            (3, 500, 2),
            (1, 500, 1),
            (10, 1, 1),
        ] {
            assert_eq!(user_share(limit, share), expected, "{share} of {limit}");
        }
        assert_eq!((admin_reserve(1), admin_reserve(2_000)), (1, 200));
    }
}
