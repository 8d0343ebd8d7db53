//! Bytes, times and durations in the forms that the other languages read.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::{self, Display};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

/// Bytes whose JSON is base64. A plain `Vec<u8>` is an array of numbers, which Python refuses.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(pub Vec<u8>);

/// A time whose JSON is RFC 3339. The times of `chrono` and `jiff` have that form too.
///
/// ```
/// let time: fusee::Timestamp = serde_json::from_str(r#""2024-03-01T00:30:00.50+01:00""#)?;
/// assert_eq!(time.to_string(), "2024-02-29T23:30:00.5Z");
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub SystemTime);

/// A duration whose JSON is ISO 8601, such as `"PT90S"`. As in other languages, it may be negative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct IsoDuration {
    /// The absolute value.
    pub length: Duration,
    /// The sign.
    pub is_negative: bool,
}

impl Bytes {
    fn parse(text: &str) -> Option<Self> {
        BASE64_STANDARD.decode(text).ok().map(Self)
    }
}

impl Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl Timestamp {
    pub(crate) fn from_micros(micros: i64) -> Self {
        Self::from_nanos(i128::from(micros) * 1000)
    }

    fn from_nanos(nanos: i128) -> Self {
        let distance = Duration::from_nanos_u128(nanos.unsigned_abs());
        Self(if nanos < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance })
    }

    pub(crate) fn nanos(self) -> i128 {
        match self.0.duration_since(UNIX_EPOCH) {
            Ok(after) => after.as_nanos().cast_signed(),
            Err(before) => -before.duration().as_nanos().cast_signed(),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (date, time) = text.split_once(['T', 't', ' '])?;
        let (time, zone) = time.split_at(time.find(['Z', 'z', '+', '-'])?);
        let ((year, date), (time, seconds)) = (date.split_once('-')?, time.rsplit_once(':')?);
        let (month, day) = date.split_once('-')?;
        let (year, month, day) = (number(year, 0, 9999)?, number(month, 1, 12)?, number(day, 1, 31)?);
        let minutes = |text: &str| {
            text.split_once(':').and_then(|(h, m)| Some(number(h, 0, 23)? * 60 + number(m, 0, 59)?))
        };
        let offset = match zone.split_at(1) {
            ("Z" | "z", "") => 0,
            ("+", offset) => minutes(offset)?,
            ("-", offset) => -minutes(offset)?,
            _ => return None,
        };
        let (days, seconds) = (days_before(year, month) + day - 1, nanos_of(seconds)?);
        let nanos = days * DAY + (minutes(time)? - offset) * 60 * SECOND + seconds;
        (days < days_before(year, month + 1) && seconds < 61 * SECOND).then(|| Self::from_nanos(nanos))
    }
}

/// Returns the days from 1970 to the first of a month. Month 13 is the next January.
fn days_before(year: i128, month: i128) -> i128 {
    const BEFORE: [i128; 13] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];
    let leap_days = |year: i128| year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
    (year - 1970) * 365 + leap_days(year - i128::from(month <= 2)) - leap_days(1969)
        + BEFORE[month as usize - 1]
}

fn number(digits: &str, min: i128, max: i128) -> Option<i128> {
    digits.parse().ok().filter(|number| (min..=max).contains(number) && !digits.starts_with(['+', '-']))
}

/// Reads a decimal number as billionths.
fn nanos_of(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    Some(number(whole, 0, u64::MAX.into())? * SECOND + number(&format!("{fraction:0<9.9}"), 0, SECOND)?)
}

fn fraction_of(nanos: i128) -> String {
    format!(".{:09}", nanos % SECOND).trim_end_matches(['0', '.']).to_owned()
}

impl Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let (days, nanos) = (self.nanos().div_euclid(DAY), self.nanos().rem_euclid(DAY));
        let mut year = 1972 + days * 400 / 146_097; // 400 years have that many days.
        while days_before(year, 1) > days {
            year -= 1;
        }
        let month = (1..=12).rfind(|&month| days_before(year, month) <= days).unwrap_or(1);
        let (day, seconds) = (days - days_before(year, month) + 1, nanos / SECOND);
        let (hour, minute, second) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{}Z", fraction_of(nanos))
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        Self(time)
    }
}

impl IsoDuration {
    fn parse(text: &str) -> Option<Self> {
        let parts = text.strip_prefix(['+', '-']).unwrap_or(text).strip_prefix('P')?;
        let (days, mut time) = parts.split_once('T').unwrap_or((parts, ""));
        let mut nanos =
            if days.is_empty() && !time.is_empty() { 0 } else { nanos_of(days.strip_suffix('D')?)? * 86_400 };
        nanos *= if text.starts_with('-') { -1 } else { 1 };
        for (unit, seconds) in [('H', 3600), ('M', 60), ('S', 1)] {
            if let Some((count, rest)) = time.split_once(unit) {
                // Java puts the sign before each part.
                let sign = if count.starts_with('-') == text.starts_with('-') { 1 } else { -1 };
                (nanos, time) =
                    (nanos + sign * seconds * nanos_of(count.strip_prefix('-').unwrap_or(count))?, rest);
            }
        }
        let fits = time.is_empty() && nanos.unsigned_abs() <= Duration::MAX.as_nanos();
        fits.then(|| Self { length: Duration::from_nanos_u128(nanos.unsigned_abs()), is_negative: nanos < 0 })
    }
}

impl Display for IsoDuration {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let sign = if self.is_negative && !self.length.is_zero() { "-" } else { "" };
        write!(f, "{sign}PT{}{}S", self.length.as_secs(), fraction_of(self.length.subsec_nanos().into()))
    }
}

impl From<Duration> for IsoDuration {
    fn from(length: Duration) -> Self {
        Self { length, is_negative: false }
    }
}

macro_rules! as_text {
    ($($kind:ty: $form:literal),+) => {$(
        impl Serialize for $kind {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $kind {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::parse(&String::deserialize(deserializer)?).ok_or_else(|| D::Error::custom(concat!("expected ", $form)))
            }
        }
    )+};
}

as_text!(Bytes: "base64", Timestamp: "a time such as 2030-01-31T09:00:00Z", IsoDuration: "a duration such as PT90S");
