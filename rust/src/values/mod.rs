//! Writes and reads users' values, and refuses those that JSON would change silently.

mod fingerprint;
mod portable;
mod sorted;
mod variants;

pub use portable::{Bytes, IsoDuration, Timestamp};

use crate::fields::Json;
use crate::{Failure, kind};
use fingerprint::fingerprint;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sorted::Sorted;
use std::any::{TypeId, type_name};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::mem::discriminant;

const DEPTH_MAX: usize = 60;
/// An object with more new keys is a map whose keys have another spelling, and no struct.
const GAINED_MAX: usize = 100;

/// A type that the engine can store as JSON. Derive `Debug`, `Serialize` and `Deserialize` to get it.
///
/// The SDK uses `Debug` to check that each enum comes back as the same variant. It does not log the value.
pub trait Payload: Serialize + DeserializeOwned + Debug + 'static {}

impl<T: Serialize + DeserializeOwned + Debug + 'static> Payload for T {}

/// A function that fails unless a value has some type. With `true`, it also refuses a likely rename.
pub(crate) type Check = fn(&Json, bool) -> Result<(), Failure>;

/// Reads a text as some type, and returns the fingerprint of the value.
type Reread = fn(&str) -> serde_json::Result<u64>;

fn reread<T: Payload>(text: &str) -> serde_json::Result<u64> {
    fingerprint(&serde_json::from_str::<T>(text)?)
}

fn is_unit<T: Payload>() -> bool {
    TypeId::of::<T>() == TypeId::of::<()>()
}

/// Returns the check for a type, unless the type takes any value.
pub(crate) fn check_of<T: Payload>() -> Option<Check> {
    let takes_anything = is_unit::<T>() || TypeId::of::<T>() == TypeId::of::<Value>();
    (!takes_anything).then_some(|json, refuses_renames| read::<T>(json, refuses_renames).map(drop))
}

pub(crate) fn encode<T: Payload>(value: &T) -> Result<Json, Failure> {
    let written = fingerprint(value).and_then(|print| Ok((serde_json::to_string(&Sorted(value))?, print)));
    let reread = |text: &str| {
        let copy: T = serde_json::from_str(text)?;
        Ok((fingerprint(&copy)?, variants::differ(value, &copy)))
    };
    verify_written(written, &reread).map_err(|why| {
        Failure::new(kind::ENCODE, format!("cannot store this {}: {why}", type_name::<T>())).non_retryable()
    })
}

/// Like `encode`, but `()` is an absent input, so that it can call a function without parameters.
pub(crate) fn encode_input<T: Payload>(value: &T) -> Result<Json, Failure> {
    if is_unit::<T>() { Ok(Json::default()) } else { encode(value) }
}

pub(crate) fn within(json: Json, bytes_max: usize) -> Result<Json, Failure> {
    if json.0.len() <= bytes_max {
        return Ok(json);
    }
    let text =
        format!("the value has {} bytes, and may have {bytes_max}; store large data elsewhere", json.0.len());
    Err(Failure::new(kind::PAYLOAD_TOO_LARGE, text).non_retryable())
}

/// `reread` returns the fingerprint of a text's value, and whether a variant has changed.
fn verify_written(
    written: serde_json::Result<(String, u64)>,
    reread: &dyn Fn(&str) -> serde_json::Result<(u64, bool)>,
) -> Result<Json, String> {
    let (text, original) = written.map_err(|error| error.to_string())?;
    if is_too_deep(&text) {
        return Err(format!("it has more than {DEPTH_MAX} levels"));
    }
    let (print, has_other_variant) =
        reread(&text).map_err(|error| format!("the type cannot read what it writes ({error})"))?;
    if print != original {
        return Err("it would come back as another value, because JSON cannot tell `Some` of a null from \
                    `None`, nor similar variants of an untagged enum from each other"
            .into());
    }
    if has_other_variant {
        return Err("an enum in it would come back as another variant; remove #[serde(untagged)] from that \
                    enum, or #[serde(skip)] from its field"
            .into());
    }
    // A `RawValue` may have half a surrogate pair or a line break, and either would end the host.
    if text.contains("\\ud") || text.contains("\\uD") {
        serde_json::from_str::<Value>(&text).map_err(|error| error.to_string())?;
    }
    Ok(Json(if text.contains('\n') { text.replace('\n', " ") } else { text }))
}

fn is_too_deep(text: &str) -> bool {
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

/// Reads a value. An absent one counts as null, and `()` ignores any value.
pub(crate) fn decode<T: Payload>(json: &Json) -> Result<T, Failure> {
    read(json, false)
}

pub(crate) fn read<T: Payload>(json: &Json, refuses_renames: bool) -> Result<T, Failure> {
    let text = if is_unit::<T>() { "null" } else { json.or_null() };
    let refusal =
        |why| Failure::new(kind::DECODE, format!("cannot read the value as {}: {why}", type_name::<T>()));
    let value: T = serde_json::from_str(text).map_err(|error| refusal(error.to_string()))?;
    if let Ok(rewritten) = serde_json::to_string(&Sorted(&value))
        && rewritten != text
    {
        verify_read(text, &rewritten, reread::<T>, refuses_renames).map_err(refusal)?;
    }
    Ok(value)
}

/// Checks a value that its type writes in another way than it was given.
fn verify_read(given: &str, rewritten: &str, reread: Reread, refuses_renames: bool) -> Result<(), String> {
    let print = reread(given).map_err(|error| error.to_string())?;
    if reread(given).ok() != Some(print) {
        return Err(
            "each reading gives another value, so a replay would differ; a default must be constant".into()
        );
    }
    if !refuses_renames {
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
            let pointer = format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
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
        *part = serde_json::json!([[true], {}, 0.5]);
    }
    reread(&changed.to_string()).is_ok_and(|print| reread(&whole.to_string()).ok() == Some(print))
}
