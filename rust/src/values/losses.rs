//! Describes how the copy of a value differs from it, for the diagnostic `lossy-value`.

use super::doubts::Doubts;
use super::outline::debug_text;
use super::variants::{self, Texts};
use super::{Payload, Rewrite};
use serde_json::Value;
use std::any::type_name;
use std::collections::BTreeSet;
use std::mem::discriminant;

/// The most losses of one value.
const LOSSES_MAX: usize = 10;
/// The most readings of one value that look for a key under another name.
const PROBES_MAX: usize = 20;

/// Returns a text for each proven loss. It names the type and the field, and has none of the data.
pub(super) fn between<T: Payload>(
    value: &T,
    copy: &T,
    text: &str,
    doubts: &Doubts,
    rewrite: Rewrite,
) -> Vec<String> {
    let mut losses = Vec::new();
    if doubts.hides_variant {
        let texts = |value, debug| Some(Texts { debug, json: serde_json::to_string(value).ok()? });
        if let (Some(own), Some(other)) = (debug_text(value), debug_text(copy))
            && own != other
            && let (Some(value), Some(copy)) = (texts(value, own), texts(copy, other))
        {
            losses = variants::changed(&value, &copy, rewrite);
        }
        // A hand-written `Debug` may hide the variant.
        if losses.is_empty()
            && discriminant(value) != discriminant(copy)
            && text != "null"
            && is_untagged(rewrite)
        {
            losses.push((
                String::new(),
                format!("it would come back as another variant; {}", variants::REMEDY),
            ));
        }
    }
    if !doubts.ignoring.is_empty() {
        losses.extend(misnamed_keys(text, doubts, rewrite));
    }
    let place =
        |path: &str| if path.is_empty() { String::new() } else { format!("the field `{}` of ", &path[1..]) };
    let texts =
        losses.iter().map(|(path, loss)| format!("in {}a stored {}, {loss}", place(path), type_name::<T>()));
    BTreeSet::from_iter(texts).into_iter().take(LOSSES_MAX).collect()
}

/// Reports whether the type itself is an untagged enum, which says so when no variant fits.
fn is_untagged(rewrite: Rewrite) -> bool {
    rewrite(super::NONSENSE).is_err_and(|error| error.to_string().contains("untagged enum"))
}

/// Finds the fields that their struct writes under one key, and reads from another.
fn misnamed_keys(text: &str, doubts: &Doubts, rewrite: Rewrite) -> Vec<(String, String)> {
    let copy_of = |text: &str| rewrite(text).ok()??.parse::<Value>().ok();
    let (Ok(whole), Some(copy)) = (text.parse::<Value>(), copy_of(text)) else { return Vec::new() };
    let (mut changed, mut tried, mut losses) = (Vec::new(), BTreeSet::new(), Vec::new());
    find_changed(&whole, &copy, "", &mut changed);
    for (pointer, key) in changed {
        let Some(Value::Object(object)) = whole.pointer(&pointer) else { continue };
        let structs = doubts.ignoring.iter().filter(|keys| !keys.contains(&key));
        for &name in structs.copied().flatten().filter(|name| !object.contains_key(**name)) {
            if tried.len() == PROBES_MAX || !tried.insert((key, name)) {
                continue;
            }
            // A field with `skip_deserializing` takes its value from no key.
            let mut moved = whole.clone();
            moved.pointer_mut(&pointer).into_iter().for_each(|part| part[name] = object[key].clone());
            let copy = copy_of(&moved.to_string()).unwrap_or_default();
            if copy.pointer(&pointer).and_then(|part| part.get(key)) == object.get(key) {
                losses.push((
                    String::new(),
                    format!(
                        "a field is written as {key:?} but read as {name:?}, and would come back as its default; \
                         give it #[serde(alias = {key:?})]"
                    ),
                ));
                break;
            }
        }
    }
    losses
}

/// Lists each key whose value differs in the copy, with the pointer of its object.
fn find_changed<'a>(value: &'a Value, copy: &Value, pointer: &str, changed: &mut Vec<(String, &'a str)>) {
    for (index, item) in
        value.as_array().into_iter().flatten().enumerate().filter(|(at, item)| **item != copy[at])
    {
        find_changed(item, &copy[index], &format!("{pointer}/{index}"), changed);
    }
    for (key, part) in value.as_object().into_iter().flatten().filter(|(key, part)| **part != copy[key]) {
        changed.push((pointer.into(), key));
        find_changed(part, &copy[key], &super::pointer_below(pointer, key), changed);
    }
}
