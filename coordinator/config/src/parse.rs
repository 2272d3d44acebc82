//! Parses the text of a value. Each error describes the allowed values.

use std::time::Duration;

use libra_proto::registry::SchedulingMode;
use libra_proto::types::parse_bytes;

/// Describes the allowed values. Every parser returns this as its error.
pub(super) type Allowed = String;

pub(super) const MAX_COUNT: u32 = 1_000_000_000;
/// In minutes.
pub(super) const TEN_YEARS: u64 = 5_256_000;

/// Normalizes a path: lower case, without `-` and `_`.
pub(super) fn normalized(path: &str) -> String {
    path.chars()
        .filter(|c| !matches!(c, '-' | '_'))
        .flat_map(char::to_lowercase)
        .collect()
}

/// Adapts a parser to a field that is `None` while its key is not set.
pub(super) fn some<T>(
    parse: fn(&str) -> Result<T, Allowed>,
) -> impl Fn(&str) -> Result<Option<T>, Allowed> {
    move |text| parse(text).map(Some)
}

pub(super) fn text(value: &str) -> Result<String, Allowed> {
    let fits = !value.trim().is_empty() && !value.contains(char::is_control);
    fits.then(|| value.trim().to_owned())
        .ok_or_else(|| "a text in one line".to_owned())
}

pub(super) fn flag(value: &str) -> Result<bool, Allowed> {
    word(value, &[("true", true), ("false", false)])
}

/// Parses a number of seconds from `min` to one day.
pub(super) fn seconds(value: &str, min: u64) -> Result<Duration, Allowed> {
    whole(value, min, 86_400).map(Duration::from_secs)
}

/// Checks a list of names, such as those of users or groups.
pub(super) fn names(items: &[String]) -> Result<Vec<String>, Allowed> {
    let fits =
        |name: &String| !name.is_empty() && name.len() <= 256 && !name.contains(char::is_control);
    if items.iter().all(fits) {
        Ok(items.to_vec())
    } else {
        Err("a list of names, each of 1 to 256 characters".to_owned())
    }
}

/// Parses a whole number from `min` to `max`, in decimal digits.
pub(super) fn whole<T>(text: &str, min: T, max: T) -> Result<T, Allowed>
where
    T: Copy + PartialOrd + std::fmt::Display + std::str::FromStr,
{
    decimal(text)
        .and_then(|digits| digits.parse::<T>().ok())
        .filter(|n| (min..=max).contains(n))
        .ok_or_else(|| format!("a whole number from {min} to {max}"))
}

/// Returns `text` if it is a plain decimal number: without a sign, an underscore or a leading zero, which YAML 1.1
/// would read as octal.
fn decimal(text: &str) -> Option<&str> {
    let digits = !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    (digits && (text.len() == 1 || !text.starts_with('0'))).then_some(text)
}

/// Parses a number of bytes from `min` to `max`: plain, or with one of the units B, KiB, MiB, GiB, TiB.
pub(super) fn bytes(text: &str, min: u64, max: u64) -> Result<u64, Allowed> {
    parse_bytes(text)
        .filter(|n| (min..=max).contains(n))
        .ok_or_else(|| {
            format!(
                "bytes, plain or in B, KiB, MiB, GiB, TiB, from {} to {}",
                show_bytes(min),
                show_bytes(max)
            )
        })
}

/// Like [`bytes()`], but returns a `usize`, for the size of data in memory.
pub(super) fn memory(text: &str, min: usize, max: usize) -> Result<usize, Allowed> {
    let n = bytes(text, min as u64, max as u64)?;
    Ok(usize::try_from(n).unwrap_or(max))
}

/// Formats a number of bytes in the largest unit that needs no fraction. [`bytes()`] can read the text.
pub(crate) fn show_bytes(n: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    units
        .iter()
        .find(|(shift, _)| n > 0 && n.is_multiple_of(1 << shift))
        .map_or_else(
            || n.to_string(),
            |(shift, unit)| format!("{}{unit}", n >> shift),
        )
}

pub(super) fn scheduling_mode(text: &str) -> Result<SchedulingMode, Allowed> {
    let modes = [
        ("FAIR", SchedulingMode::Fair),
        ("FIFO", SchedulingMode::Fifo),
    ];
    word(text, &modes)
}

/// Parses a number of milliseconds from `min` to `max`.
pub(super) fn millis(text: &str, min: u64, max: u64) -> Result<Duration, Allowed> {
    whole(text, min, max).map(Duration::from_millis)
}

/// Parses a number of minutes from `min` to `max`, with up to three decimals.
pub(super) fn minutes(text: &str, min: u64, max: u64) -> Result<Duration, Allowed> {
    thousandths(text)
        .filter(|n| (min.saturating_mul(1_000)..=max.saturating_mul(1_000)).contains(n))
        .map(|n| Duration::from_millis(n * 60))
        .ok_or_else(|| format!("a number of minutes from {min} to {max}, such as 30 or 0.5"))
}

/// Parses a decimal number, and returns it in thousandths: `1.5` gives 1500.
fn thousandths(text: &str) -> Option<u64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let digits = (1..=3).contains(&fraction.len()) && fraction.bytes().all(|b| b.is_ascii_digit());
    let fraction: u64 = format!("{fraction:0<3}").parse().ok().filter(|_| digits)?;
    let whole: u64 = decimal(whole)?.parse().ok()?;
    whole.checked_mul(1_000)?.checked_add(fraction)
}

/// Parses a number from 0 to 1, and returns it in thousandths.
pub(super) fn ratio(text: &str) -> Result<u16, Allowed> {
    thousandths(text)
        .filter(|n| *n <= 1_000)
        .and_then(|n| u16::try_from(n).ok())
        .ok_or_else(|| "a number from 0 to 1 with at most three decimals, such as 0.1".to_owned())
}

/// Checks the URL of a trace collector, and returns it unchanged.
pub(super) fn collector(text: &str) -> Result<String, Allowed> {
    let rest = ["http://", "https://"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme));
    let uri = text.parse::<http::Uri>().ok();
    let fits = uri.is_some_and(|uri| {
        let host = uri.host().is_some_and(|host| !host.is_empty());
        host && uri.path() == "/" && uri.query().is_none()
    });
    rest.filter(|_| fits)
        .map(|_| text.to_owned())
        .ok_or_else(|| "`http://host:port` or `https://host:port`".to_owned())
}

/// Finds the text among `words`, and returns the value of the word. Ignores case, as Spring does for an enum.
pub(super) fn word<T: Copy>(text: &str, words: &[(&str, T)]) -> Result<T, Allowed> {
    words
        .iter()
        .find(|(word, _)| word.eq_ignore_ascii_case(text))
        .map(|(_, value)| *value)
        .ok_or_else(|| {
            let names: Vec<_> = words.iter().map(|(word, _)| *word).collect();
            names.join(" or ")
        })
}

/// Checks a name, and returns it unchanged. It must have 1 to 64 letters, digits, `.`, `_` or `-`.
pub(super) fn label(text: &str) -> Result<String, Allowed> {
    let fits = (1..=64).contains(&text.len())
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-'));
    fits.then(|| text.to_owned())
        .ok_or_else(|| "1 to 64 letters, digits, `.`, `_`, `-`".to_owned())
}

/// Parses a path. It must not be empty or contain a NUL.
pub(super) fn path(text: &str) -> Result<std::path::PathBuf, Allowed> {
    (!text.trim().is_empty() && !text.contains('\0'))
        .then(|| text.into())
        .ok_or_else(|| "a path".to_owned())
}

/// Parses a path on this machine: plain, or as Spark writes it (`file:/path` or `file:///path`).
pub(super) fn local_file(text: &str) -> Result<std::path::PathBuf, Allowed> {
    let Some((scheme, rest)) = text
        .split_once(":/")
        .filter(|(scheme, _)| is_scheme(scheme))
    else {
        return path(text);
    };
    let allowed = "a path, or `file:///path`";
    if !scheme.eq_ignore_ascii_case("file") {
        return Err(format!("{allowed}; `{scheme}:` is not a local file"));
    }
    // In `file://host/path`, the host must be empty or `localhost`.
    let local = match rest.strip_prefix('/') {
        None => Some(rest),
        Some(rest) => rest
            .strip_prefix("localhost/")
            .or_else(|| rest.strip_prefix('/')),
    };
    let local = local.filter(|local| !local.trim_matches('/').is_empty());
    local
        .ok_or_else(|| {
            format!("{allowed}, with three slashes; a URI with a host name is not a local file")
        })
        .and_then(|local| path(&format!("/{local}")))
}

/// Whether the text can be the scheme of a URI. A single letter cannot, because it is a Windows drive.
fn is_scheme(text: &str) -> bool {
    text.len() > 1
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.'))
}

/// Parses a value of any type. The type's own parser must describe the allowed values in its error.
pub(super) fn read<T>(text: &str) -> Result<T, Allowed>
where
    T: std::str::FromStr,
    T::Err: std::fmt::Display,
{
    text.parse().map_err(|e: T::Err| e.to_string())
}

/// Checks an allowed origin for CORS, and returns it unchanged: `*`, or `scheme://host[:port]`.
pub(super) fn origin(text: &str) -> Result<String, Allowed> {
    let fits = text == "*"
        || text.split_once("://").is_some_and(|(scheme, host)| {
            matches!(scheme, "http" | "https")
                && (libra_proto::types::is_host_name(host)
                    || host.parse::<super::Address>().is_ok())
        });
    fits.then(|| text.to_owned())
        .ok_or_else(|| "a list of origins, each `*` or like https://host:8443".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_must_be_a_decimal_between_0_and_1() {
        for (text, parts) in [("0", 0), ("1", 1_000), ("1.0", 1_000), ("0.125", 125)] {
            assert_eq!(ratio(text), Ok(parts), "{text}");
        }
        for bad in ["", "-0.1", "1.001", "2", ".5", "0.1234", "10%", "1e-1"] {
            assert!(ratio(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_collector_url_must_be_an_http_base_url() {
        for text in [
            "http://127.0.0.1:4317",
            "https://collector.example:443",
            "http://[::1]:4317/",
        ] {
            assert_eq!(collector(text), Ok(text.to_owned()));
        }
        for bad in [
            "",
            "collector:4317",
            "grpc://collector:4317",
            "http://",
            "http://collector:4317/v1/traces",
            "http://collector:4317?x=1",
            "http://a b:4317",
        ] {
            assert!(collector(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn sizes_have_binary_units() {
        let read = |text| bytes(text, 1, 1 << 50);
        for (text, n) in [
            ("1", 1),
            ("1024", 1024),
            ("1B", 1),
            ("256KiB", 256 << 10),
            ("4 MiB", 4 << 20),
            ("1gib", 1 << 30),
            ("1.5 GiB", 3 << 29),
            ("2TiB", 2 << 40),
        ] {
            assert_eq!(read(text), Ok(n), "{text}");
        }
        for bad in [
            "",
            "0",
            "-1",
            "1.5",
            "1.GiB",
            "1.2.3GiB",
            "1GB",
            "1KB",
            "GiB",
            "1GiBs",
            "99999999999TiB",
            "0x10",
            "010",
            "1e3",
            "１",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
        assert_eq!(
            bytes("x", 1024, 1 << 30).unwrap_err(),
            "bytes, plain or in B, KiB, MiB, GiB, TiB, from 1KiB to 1GiB"
        );
    }

    #[test]
    fn a_local_file_must_be_a_path_or_a_local_file_uri() {
        for (text, file) in [
            ("fairscheduler.xml", "fairscheduler.xml"),
            ("/etc/libra/f.xml", "/etc/libra/f.xml"),
            ("a:b.xml", "a:b.xml"),
            ("file:///etc/libra/f.xml", "/etc/libra/f.xml"),
            ("file:/etc/libra/f.xml", "/etc/libra/f.xml"),
            ("file://localhost/etc/f.xml", "/etc/f.xml"),
            ("FILE:///etc/f.xml", "/etc/f.xml"),
        ] {
            assert_eq!(local_file(text), Ok(file.into()), "{text}");
        }
        for bad in [
            "hdfs://namenode:8020/f.xml",
            "s3a://bucket/f.xml",
            "https://example.org/f.xml",
            "local:///f.xml",
            "file://other-host/f.xml",
            "file:///",
        ] {
            let allowed = local_file(bad).unwrap_err();
            assert!(allowed.contains("not a local file"), "{bad}: {allowed}");
        }
    }

    #[test]
    fn whole_numbers_must_be_plain_decimal_digits_within_range() {
        let read = |text| whole(text, 1_u32, 10);
        assert_eq!((read("1"), read("10")), (Ok(1), Ok(10)));
        for bad in [
            "",
            " 1",
            "0",
            "11",
            "-1",
            "+1",
            "1.0",
            "1_0",
            "01",
            "0x1",
            "ten",
            "4294967296",
        ] {
            assert_eq!(
                read(bad),
                Err("a whole number from 1 to 10".to_owned()),
                "{bad}"
            );
        }
    }

    #[test]
    fn minutes_may_have_decimals() {
        let read = |text| minutes(text, 0, 60);
        for (text, ms) in [
            ("0", 0),
            ("30", 1_800_000),
            ("0.05", 3_000),
            ("1.5", 90_000),
            ("0.001", 60),
            ("60.000", 3_600_000),
        ] {
            assert_eq!(read(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for bad in [
            "",
            ".",
            ".5",
            "1.",
            "1.0000",
            "60.001",
            "-1",
            "+1",
            "1e1",
            "01",
            "0x1",
            "1.-5",
            "1,5",
            "NaN",
            "99999999999999999999",
            "99999999999999999.999",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
        assert!(minutes("0.999", 1, 60).is_err());
    }

    #[test]
    fn an_origin_must_be_a_wildcard_or_an_http_url_without_a_path() {
        for good in ["*", "http://localhost:3000", "https://a.example"] {
            assert!(origin(good).is_ok(), "{good}");
        }
        for bad in ["", "a.example", "https://a.example/", "ftp://a", "https://"] {
            assert!(origin(bad).is_err(), "{bad}");
        }
    }
}
