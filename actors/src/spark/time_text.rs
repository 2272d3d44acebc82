//! Durations as Spark writes them in its settings: `3600000ms`, `60m`, `1h`, or a bare number.

/// Converts a duration to milliseconds. A number without a unit is in `default_unit`. `None` if the text is no
/// duration, or negative (Spark's way to say "no limit").
pub(super) fn millis(text: &str, default_unit: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let end = text
        .find(|c: char| !c.is_ascii_digit())
        .unwrap_or(text.len());
    let (digits, unit) = text.split_at(end);
    let number: u64 = digits.parse().ok()?;
    let unit = if unit.is_empty() { default_unit } else { unit };
    let unit = match unit {
        "us" => return Some(number / 1_000),
        "ms" => 1,
        "s" => 1_000,
        "m" | "min" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    number.checked_mul(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spark_duration_strings_are_parsed_to_milliseconds() {
        for (text, expected) in [
            ("3600000ms", Some(3_600_000)),
            ("3600000", Some(3_600_000)),
            ("12s", Some(12_000)),
            ("60m", Some(3_600_000)),
            ("60min", Some(3_600_000)),
            ("60M", Some(3_600_000)),
            ("1h", Some(3_600_000)),
            ("2d", Some(172_800_000)),
            ("1500us", Some(1)),
            ("0", Some(0)),
            ("-1", None),
            ("", None),
            ("ms", None),
            ("1.5h", None),
            ("1 fortnight", None),
            ("99999999999999999999s", None),
            ("9999999999999999999d", None),
        ] {
            assert_eq!(millis(text, "ms"), expected, "{text}");
        }
        assert_eq!(millis("30", "min"), Some(1_800_000));
    }
}
