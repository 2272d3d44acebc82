//! Sizes as people type them.

/// Parses a number of bytes: plain, or with one of the units B, KiB, MiB, GiB, TiB. From KiB on, the number may have a
/// fraction, as in the sizes that Libra prints. A part of a byte is dropped.
pub fn parse_bytes(text: &str) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    let shift = match unit.trim_start().to_ascii_lowercase().as_str() {
        "" | "b" if !number.contains('.') => 0,
        "kib" => 10,
        "mib" => 20,
        "gib" => 30,
        "tib" => 40,
        _ => return None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    // YAML 1.1 would read a leading zero as octal.
    if whole.len() > 1 && whole.starts_with('0') {
        return None;
    }
    let scaled = |digits: &str| digits.parse::<u64>().ok().map(|it| u128::from(it) << shift);
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    (scaled(whole)? + scaled(fraction)? / divisor)
        .try_into()
        .ok()
}
