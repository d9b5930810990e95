//! Durations as Go writes them: `300ms`, `1.5h`, `2h45m`; `0` needs no unit.

use std::time::Duration;

/// Units and their nanoseconds. A unit comes before the units that are its prefixes.
const UNITS: [(&str, u64); 8] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3600 * 1_000_000_000),
];

/// `None` for a negative duration, one that is too long, and text that is no duration.
pub fn parse(text: &str) -> Option<Duration> {
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Some(Duration::ZERO);
    }
    if rest.is_empty() {
        return None;
    }
    let mut nanoseconds: u64 = 0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        let (number, from_unit) = rest.split_at(digits);
        let (name, unit) = UNITS.into_iter().find(|(name, _)| from_unit.starts_with(name))?;
        nanoseconds = nanoseconds.checked_add(scaled(number, unit)?)?;
        rest = &from_unit[name.len()..];
    }
    Some(Duration::from_nanos(nanoseconds))
}

/// Milliseconds, rounded up; `None` as for [`parse`].
pub fn parse_milliseconds(text: &str) -> Option<u64> {
    u64::try_from(parse(text)?.as_nanos().div_ceil(1_000_000)).ok()
}

/// A decimal number times `unit`, rounded down.
fn scaled(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut fraction_nanoseconds = 0;
    let mut place_value = unit;
    for digit in fraction.chars() {
        place_value /= 10;
        fraction_nanoseconds += place_value * u64::from(digit.to_digit(10)?);
    }
    whole.checked_mul(unit)?.checked_add(fraction_nanoseconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_gos_durations() {
        let cases = [
            ("0", 0),
            ("10m", 600_000),
            ("5s", 5_000),
            ("1h30m", 5_400_000),
            ("1.5s", 1_500),
            ("300ms", 300),
            (".5s", 500),
            ("2000us", 2),
            ("2000µs", 2),
        ];
        for (text, milliseconds) in cases {
            assert_eq!(parse(text), Some(Duration::from_millis(milliseconds)), "{text}");
        }
        for bad in ["", "5", "s", "-5s", "5x", "1.2.3s", ".s", "5s ", "99999999999h"] {
            assert_eq!(parse(bad), None, "{bad:?}");
        }
    }
}
