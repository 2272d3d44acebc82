//! The time zone of a session. Spark sends its name with the Arrow type of each TIMESTAMP.

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

/// Spark accepts Java's abbreviations of time zones. In Java 17 and 21, `EST`, `HST` and `MST` are fixed offsets.
const SHORT_ZONES: &str = "ACT=Australia/Darwin AET=Australia/Sydney AGT=America/Argentina/Buenos_Aires ART=Africa/Cairo \
    AST=America/Anchorage BET=America/Sao_Paulo BST=Asia/Dhaka CAT=Africa/Harare CNT=America/St_Johns CST=America/Chicago \
    CTT=Asia/Shanghai EAT=Africa/Addis_Ababa ECT=Europe/Paris IET=America/Indiana/Indianapolis IST=Asia/Kolkata JST=Asia/Tokyo \
    MIT=Pacific/Apia NET=Asia/Yerevan NST=Pacific/Auckland PLT=Asia/Karachi PNT=America/Phoenix PRT=America/Puerto_Rico \
    PST=America/Los_Angeles SST=Pacific/Guadalcanal VST=Asia/Ho_Chi_Minh Z=UTC UT=UTC \
    EST=Etc/GMT+5 HST=Etc/GMT+10 MST=Etc/GMT+7";

/// Parses the forms of Java's `ZoneId`.
pub(super) fn parse_zone(name: &str) -> Option<TimeZone> {
    let offset = ["UTC", "UT", "GMT"]
        .iter()
        .find_map(|it| name.strip_prefix(it))
        .unwrap_or(name);
    let Some(digits) = offset.strip_prefix(['+', '-']) else {
        let long = SHORT_ZONES
            .split(' ')
            .find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        return TimeZone::get(long.unwrap_or(name)).ok();
    };
    let mut seconds = 0;
    for (part, unit) in digits
        .split(':')
        .flat_map(|it| it.as_bytes().chunks(2))
        .zip([3_600, 60, 1])
    {
        seconds += unit * str::from_utf8(part).ok()?.parse::<i32>().ok()?;
    }
    let offset = Offset::from_seconds(if offset.starts_with('-') {
        -seconds
    } else {
        seconds
    });
    Some(offset.ok()?.to_time_zone())
}

/// The offset from UTC in seconds, at a time in seconds since the Unix epoch.
pub(super) fn offset_at(zone: &TimeZone, seconds: i64) -> i32 {
    // Spark supports a wider range of years than the time zone library, so the time is clamped.
    let nearest = if seconds < 0 {
        Timestamp::MIN
    } else {
        Timestamp::MAX
    };
    zone.to_offset(Timestamp::from_second(seconds).unwrap_or(nearest))
        .seconds()
}

#[cfg(test)]
mod tests {
    use super::{offset_at, parse_zone};

    #[test]
    fn the_abbreviations_that_java_takes_for_offsets_have_no_history() {
        let year_1880 = -2_840_140_800;
        for (name, hours) in [("EST", -5), ("MST", -7), ("HST", -10)] {
            assert_eq!(
                offset_at(&parse_zone(name).unwrap(), year_1880),
                hours * 3_600,
                "{name}"
            );
        }
    }
}
