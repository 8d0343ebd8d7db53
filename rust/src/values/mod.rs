//! Writes and reads users' values, and refuses those that serde_json cannot read back or that would lose data.

mod doubts;
mod fingerprint;
mod former_refusals;
mod losses;
mod misreads;
mod outline;
mod portable;
mod sorted;
mod variants;
mod verified;

pub(crate) use former_refusals::former_refusal;
pub use portable::{Bytes, IsoDuration, Timestamp};

use crate::diagnostics::catch;
use crate::fields::Json;
use crate::reporter::Reporter;
use crate::{Failure, kind};
use doubts::Doubts;
use fingerprint::fingerprint;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sorted::Sorted;
use std::any::{TypeId, type_name};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::mem::discriminant;
use verified::Proof;

const DEPTH_MAX: usize = 60;
const DIGITS_MAX: usize = 100;
const EXPONENT_DIGITS_MAX: usize = 2;
/// An object with more new keys is a map whose keys have another spelling, and no struct.
const GAINED_MAX: usize = 100;
/// JSON that only a type which takes anything can read.
const NONSENSE: &str = "[[true],{},0.5]";

/// A type that the engine can store as JSON. Derive `Debug`, `Serialize` and `Deserialize` to get it.
///
/// The SDK does not log the value.
pub trait Payload: Serialize + DeserializeOwned + Debug + 'static {}

impl<T: Serialize + DeserializeOwned + Debug + 'static> Payload for T {}

/// What a reading refuses, beyond what serde_json does.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Refuses {
    /// Only defaults that vary, as in a run below format level 9.
    VaryingDefaults,
    /// Those, and what [`misreads`] finds.
    Misreads,
    /// Those defaults, and an object that may have a renamed key.
    Renames,
}

/// A function that fails unless a value has some type.
pub(crate) type Check = fn(&Json, Refuses) -> Result<(), Failure>;

/// Reads a text as some type, and returns the fingerprint of the value.
type Reread = fn(&str) -> serde_json::Result<u64>;

fn reread<T: Payload>(text: &str) -> serde_json::Result<u64> {
    fingerprint(&doubts::read::<T>(text)?)
}

/// Reads a text as some type, and writes that copy if it can.
type Rewrite = fn(&str) -> serde_json::Result<Option<String>>;

fn rewrite<T: Payload>(text: &str) -> serde_json::Result<Option<String>> {
    doubts::read::<T>(text).map(|copy| serde_json::to_string(&Sorted(&copy)).ok())
}

fn pointer_below(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}

fn is_unit<T: Payload>() -> bool {
    TypeId::of::<T>() == TypeId::of::<()>()
}

/// Returns the check for a type, unless the type takes any value.
pub(crate) fn check_of<T: Payload>() -> Option<Check> {
    let takes_anything = is_unit::<T>() || TypeId::of::<T>() == TypeId::of::<Value>();
    (!takes_anything).then_some(|json, refuses| read::<T>(json, refuses).map(drop))
}

pub(crate) fn encode<T: Payload>(value: &T, reporter: &dyn Reporter) -> Result<Json, Failure> {
    report(write(value).map_err(|why| refusal::<T>(&why))?, reporter)
}

/// Like `encode`, but the error has only the reason, because the host adds that the step has run.
pub(crate) fn encode_result<T: Payload>(value: &T, reporter: &dyn Reporter) -> Result<Json, Failure> {
    let written = catch(|| write(value)).unwrap_or_else(|panic| Err(panic.to_string()));
    let refusal = |why| Failure::new(kind::ENCODE, format!("{}: {why}", type_name::<T>())).non_retryable();
    report(written.map_err(refusal)?, reporter)
}

fn report((json, losses): (Json, Vec<String>), reporter: &dyn Reporter) -> Result<Json, Failure> {
    losses.iter().try_for_each(|loss| reporter.report_loss(loss)).map(|()| json)
}

/// Returns the JSON of a value, and how its copy differs from it.
fn write<T: Payload>(value: &T) -> Result<(Json, Vec<String>), String> {
    Doubts::clear();
    let text = serde_json::to_string(&Sorted(value)).map_err(|error| error.to_string())?;
    let (has_null_in_some, mut losses) = (Doubts::take().hides_variant, Vec::new());
    // Two variants may have the same text, so only a value without doubts vouches for others.
    let mut verify = || {
        if is_too_deep(&text) {
            return Err(format!("it has more than {DEPTH_MAX} levels"));
        }
        let copy: T =
            doubts::read(&text).map_err(|error| format!("the type cannot read what it writes ({error})"))?;
        let mut doubts = Doubts::take();
        doubts.hides_variant |= has_null_in_some;
        doubts::take_omission();
        let rewritten = serde_json::to_string(&Sorted(&copy)).ok();
        let is_same = rewritten.as_ref() == Some(&text);
        // The default of an omitted field may be another one in the next reading.
        let is_whole = !doubts::take_omission();
        verify_written(&text, rewritten.filter(|_| !is_same))?;
        if !doubts.is_empty() {
            // A panic in the user's `Debug` must not fail a value that can be stored.
            losses =
                catch(|| losses::between(value, &copy, &text, &doubts, rewrite::<T>)).unwrap_or_default();
        }
        Ok(if doubts.hides_variant || !losses.is_empty() {
            Proof::Nothing
        } else if is_same && is_whole && doubts.is_empty() {
            Proof::Stable
        } else {
            Proof::Storable
        })
    };
    if has_null_in_some { verify().map(drop) } else { verified::once(TypeId::of::<T>(), &text, verify) }?;
    // A `RawValue` may have a line break, which would end the message.
    Ok((Json(if text.contains('\n') { text.replace('\n', " ") } else { text }), losses))
}

fn refusal<T>(why: &str) -> Failure {
    Failure::new(kind::ENCODE, format!("cannot store this {}: {why}", type_name::<T>())).non_retryable()
}

/// Like `encode`, but `()` is an absent input, so that it can call a function without parameters.
pub(crate) fn encode_input<T: Payload>(value: &T, reporter: &dyn Reporter) -> Result<Json, Failure> {
    if is_unit::<T>() { Ok(Json::default()) } else { encode(value, reporter) }
}

pub(crate) fn within(json: Json, bytes_max: usize) -> Result<Json, Failure> {
    if json.0.len() <= bytes_max {
        return Ok(json);
    }
    let text =
        format!("the value has {} bytes, and may have {bytes_max}; store large data elsewhere", json.0.len());
    Err(Failure::new(kind::PAYLOAD_TOO_LARGE, text).non_retryable())
}

/// `rewritten` is the text of the value's copy, if that can be written and differs.
fn verify_written(text: &str, rewritten: Option<String>) -> Result<(), String> {
    if let Some(rewritten) = rewritten
        && let (Ok(original), Ok(copy)) = (text.parse(), rewritten.parse())
        && count_fields(&copy) < count_fields(&original)
    {
        return Err(
            "it would come back with fewer fields; if it has an untagged enum, put the variant with the \
                    most fields first"
                .into(),
        );
    }
    // A `RawValue` may have half a surrogate pair, which would end the host.
    if text.contains("\\ud") || text.contains("\\uD") {
        serde_json::from_str::<Value>(text).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Counts the fields that are not null, at any depth.
fn count_fields(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(count_fields).sum(),
        Value::Object(fields) => {
            fields.values().map(|one| usize::from(!one.is_null()) + count_fields(one)).sum()
        }
        _ => 0,
    }
}

/// Counts the opening brackets, except those in `},{`, which reach no new level. The compiler turns
/// this into vector instructions, as long as each chunk's count fits into a byte.
fn depth_bound(text: &[u8]) -> usize {
    let opens = |((a, b), c): ((&u8, &u8), &u8)| (c | 0x20 == b'{') & !((*a == b'}') & (*b == b','));
    let from = |start| text.get(start..).unwrap_or_default().chunks(128);
    let counts = from(0)
        .zip(from(1))
        .zip(from(2))
        .map(|((a, b), c)| a.iter().zip(b).zip(c).fold(0_u8, |count, bytes| count + u8::from(opens(bytes))));
    2 + counts.map(usize::from).sum::<usize>() // The first two bytes may be brackets too.
}

fn is_too_deep(text: &str) -> bool {
    if depth_bound(text.as_bytes()) <= DEPTH_MAX {
        return false;
    }
    let (mut depth, mut is_quoted, mut bytes) = (0, false, text.bytes());
    while let Some(byte) = bytes.next().filter(|_| depth <= DEPTH_MAX) {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            b'[' | b'{' if !is_quoted => depth += 1,
            b']' | b'}' if !is_quoted => depth -= 1,
            _ => {}
        }
    }
    depth > DEPTH_MAX
}

/// Reports whether a value surely has no number beyond the range of an `f64`. The engine can then read it,
/// because `encode` has checked its depth and its strings.
pub(crate) fn has_ordinary_numbers(json: &Json) -> bool {
    // The compiler turns this test into vector instructions, unlike the loop below.
    let text = json.0.as_bytes();
    let pairs = text.iter().zip(text.get(1..).unwrap_or_default());
    let has_exponent =
        pairs.fold(false, |has, (one, next)| has | (one.is_ascii_digit() & (next | 0x20 == b'e')));
    let (chunks, _) = text.as_chunks::<{ DIGITS_MAX / 2 }>();
    if !has_exponent && !chunks.iter().any(|chunk| chunk.iter().all(u8::is_ascii_digit)) {
        return true;
    }
    let (mut digits, mut limit, mut is_quoted, mut bytes) = (0, DIGITS_MAX, false, json.0.bytes());
    while let Some(byte) = bytes.next().filter(|_| digits <= limit) {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted || byte == b'+' => {}
            b'0'..=b'9' => digits += 1,
            b'e' | b'E' => (digits, limit) = (0, EXPONENT_DIGITS_MAX),
            _ => (digits, limit) = (0, DIGITS_MAX),
        }
    }
    digits <= limit
}

/// Reads a value. An absent one counts as null, and `()` ignores any value.
pub(crate) fn decode<T: Payload>(json: &Json) -> Result<T, Failure> {
    read(json, Refuses::Misreads)
}

pub(crate) fn read<T: Payload>(json: &Json, refuses: Refuses) -> Result<T, Failure> {
    let text = if is_unit::<T>() { "null" } else { json.or_null() };
    let refusal =
        |why| Failure::new(kind::DECODE, format!("cannot read the value as {}: {why}", type_name::<T>()));
    let value: T = doubts::read(text).map_err(|error| refusal(error.to_string()))?;
    if !verified::is_stable(TypeId::of::<T>(), text)
        && let Ok(rewritten) = serde_json::to_string(&Sorted(&value))
        && rewritten != text
    {
        verify_read(text, &rewritten, reread::<T>, refuses).map_err(refusal)?;
    }
    Ok(value)
}

/// Checks a value that its type writes in another way than it was given.
fn verify_read(given: &str, rewritten: &str, reread: Reread, refuses: Refuses) -> Result<(), String> {
    let print = reread(given).map_err(|error| error.to_string())?;
    if reread(given).ok() != Some(print) {
        return Err(
            "each reading gives another value, so a replay would differ; a default must be constant".into()
        );
    }
    if refuses == Refuses::Misreads {
        misreads::refuse_foreign_object(given, rewritten, reread)?;
        misreads::refuse_rounding(given, rewritten, reread, print)?;
    }
    if refuses != Refuses::Renames {
        return Ok(());
    }
    let (Ok(given), Ok(rewritten)) = (given.parse::<Value>(), rewritten.parse()) else { return Ok(()) };
    Renamings { whole: &given, reread, ignored: BTreeMap::new() }.refuse(&given, &rewritten, "")
}

/// Finds an object that has both lost and gained a key. Either alone is a removed or an added field.
/// Together they suggest a new name, which would turn an amount into `None` or 0. That is only a guess.
struct Renamings<'a> {
    whole: &'a Value,
    reread: Reread,
    /// By a key and those that its object is written with, whether the type ignores it or has it as an alias.
    ignored: BTreeMap<(&'a String, Vec<&'a String>), bool>,
}

impl<'a> Renamings<'a> {
    fn refuse(&mut self, given: &'a Value, read: &'a Value, pointer: &str) -> Result<(), String> {
        if let (Value::Array(given), Value::Array(read)) = (given, read) {
            let mut items = given.iter().zip(read).enumerate();
            return items.try_for_each(|(index, (given, read))| {
                self.refuse(given, read, &format!("{pointer}/{index}"))
            });
        }
        let (Value::Object(given), Value::Object(read)) = (given, read) else { return Ok(()) };
        let gained: Vec<_> = read.keys().filter(|key| !given.contains_key(*key)).collect();
        let (mut aliases, mut unknown) = (0, None);
        for (key, value) in given {
            let pointer = pointer_below(pointer, key);
            let probe = || is_ignored(self.whole, &pointer, self.reread);
            if let Some(kept) = read.get(key) {
                self.refuse(value, kept, &pointer)?;
            } else if gained.is_empty() || gained.len() > GAINED_MAX {
                continue;
            } else if *self.ignored.entry((key, read.keys().collect())).or_insert_with(probe) {
                unknown = unknown.or((!value.is_null()).then_some(key));
            } else {
                aliases += 1;
                // The alias may stand for any gained key with such a value, so one that fits is enough.
                let similar = gained
                    .iter()
                    .map(|key| &read[*key])
                    .filter(|new| discriminant(*new) == discriminant(value));
                similar.map(|new| self.refuse(value, new, &pointer)).reduce(Result::or).transpose()?;
            }
        }
        let Some(unknown) = unknown.filter(|_| gained.len() > aliases) else { return Ok(()) };
        Err(format!(
            "it lacks the keys {gained:?} and has the unknown key {unknown:?}; give a renamed field \
             #[serde(alias = {unknown:?})], or an unrelated optional field #[serde(skip_serializing_if)]"
        ))
    }
}

/// Reports whether a type reads the same if one part of the value is replaced with nonsense.
fn is_ignored(whole: &Value, pointer: &str, reread: Reread) -> bool {
    let mut changed = whole.clone();
    if let Some(part) = changed.pointer_mut(pointer) {
        *part = NONSENSE.parse().expect("it is JSON");
    }
    reread(&changed.to_string()).is_ok_and(|print| reread(&whole.to_string()).ok() == Some(print))
}
