//! Finds the JSON that serde_json reads without an error, but without its meaning.

use super::{NONSENSE, Reread, is_ignored, pointer_below};
use serde_json::Value;
use std::ops::Range;

/// Every `f64` can be written with this many digits, so a longer number is meant to be exact.
const FLOAT_DIGITS_MAX: usize = 17;
/// The most readings of one value that look for a rounded number.
const PROBES_MAX: usize = 20;

/// Refuses an object, or one in a list, whose struct reads none of its keys and so has only defaults.
///
/// An object within a field is exempt, because a struct often picks optional keys from another service's data.
pub(super) fn refuse_foreign_object(given: &str, rewritten: &str, reread: Reread) -> Result<(), String> {
    let (Ok(whole), Ok(read)) = (given.parse::<Value>(), rewritten.parse::<Value>()) else { return Ok(()) };
    let refuse = |given: &Value, read: &Value, pointer: &str| {
        let (Value::Object(given), Value::Object(read)) = (given, read) else { return Ok(()) };
        // A key that the type does not write may still be an alias.
        let is_read = |key: &String| !is_ignored(&whole, &pointer_below(pointer, key), reread);
        let unknown = given.iter().find(|(_, value)| !value.is_null());
        match (unknown, read.keys().next()) {
            (Some((unknown, _)), Some(field))
                if !given.keys().any(|key| read.contains_key(key)) && !given.keys().any(is_read) =>
            {
                Err(format!(
                    "none of its keys, such as {unknown:?}, is that of a field, such as {field:?}; correct the \
                     sender, give the field #[serde(alias)], or allow such a value with #[serde(skip_serializing_if)] \
                     on each field"
                ))
            }
            _ => Ok(()),
        }
    };
    let (Value::Array(items), Value::Array(copies)) = (&whole, &read) else {
        return refuse(&whole, &read, "");
    };
    // Each probe reads the whole list, so only the first item that needs one gets it.
    let lacks_keys = |(_, (item, copy)): &(usize, (&Value, &Value))| {
        item.as_object().is_some_and(|one| !one.is_empty() && one.keys().all(|key| copy.get(key).is_none()))
    };
    let suspect = items.iter().zip(copies).enumerate().find(lacks_keys);
    suspect.map_or(Ok(()), |(index, (item, copy))| refuse(item, copy, &format!("/{index}")))
}

/// Refuses a number that a `serde_json::Value` would round. A declared `f64` may round it.
pub(super) fn refuse_rounding(
    given: &str,
    rewritten: &str,
    reread: Reread,
    print: u64,
) -> Result<(), String> {
    let mut rounded =
        long_numbers(given).take(PROBES_MAX).filter(|at| !rewritten.contains(&given[at.clone()]));
    // Only a `Value` takes nonsense in place of a number, and then differs.
    let is_untyped = |at: Range<usize>| {
        reread(&[&given[..at.start], NONSENSE, &given[at.end..]].concat()).is_ok_and(|other| other != print)
    };
    if rounded.any(is_untyped) {
        return Err(format!(
            "a `Value` would round one of its numbers, which has more than {FLOAT_DIGITS_MAX} digits; declare that \
             number's type, such as `i128`, `f64` or `Box<RawValue>`"
        ));
    }
    Ok(())
}

/// Yields the place of each number that is no 64-bit integer, and has more digits than an `f64` needs.
fn long_numbers(text: &str) -> impl Iterator<Item = Range<usize>> {
    let (bytes, mut at, mut is_quoted) = (text.as_bytes(), 0, false);
    let numbers = std::iter::from_fn(move || {
        loop {
            let start = at;
            at += 1;
            match bytes.get(start)? {
                b'\\' => at += 1,
                b'"' => is_quoted = !is_quoted,
                b'-' | b'0'..=b'9' if !is_quoted => {
                    at += bytes[at..].iter().take_while(|byte| b"0123456789.eE+-".contains(byte)).count();
                    return Some(start..at);
                }
                _ => {}
            }
        }
    });
    numbers.filter(|at| {
        let number = &text[at.clone()];
        let digits = number.split(['e', 'E']).next().unwrap_or_default().trim_matches(['-', '0', '.']);
        digits.bytes().filter(u8::is_ascii_digit).count() > FLOAT_DIGITS_MAX
            && number.parse::<u64>().is_err()
            && number.parse::<i64>().is_err()
    })
}
