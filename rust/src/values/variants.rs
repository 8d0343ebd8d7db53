//! Finds the enums in a value that come back as another variant.
//!
//! serde shows an untagged variant without its name, and safe code cannot read the discriminant of a nested
//! value. Only `Debug` names each variant. This module lays its text over the JSON, which leaves out the
//! fields that serde skips. It then has the type confirm that serde has chosen the copy's variant.

use super::outline::Outline;
use super::{NONSENSE, Rewrite};
use std::collections::BTreeMap;
use std::iter::once;
use std::ops::Range;

/// A value or its copy. Both texts have the members of a hash container in the same order.
pub(super) struct Texts {
    pub debug: String,
    pub json: String,
}

/// The names around one part of the JSON, such as `Some` and `Refund` for `Some(Refund(5))`.
type Names<'a> = Vec<&'a str>;

/// How often some names occur, and where in the JSON they first do.
#[derive(Default)]
struct Occurrences {
    count: usize,
    spans: Vec<Range<usize>>,
    /// The JSON is null, and the names surround no data.
    is_null: bool,
}

/// The names in a value, by the path of their field. Counting ignores the order of hash containers.
#[derive(Default)]
struct Census<'a>(BTreeMap<String, BTreeMap<Names<'a>, Occurrences>>);

fn count<'a>(all: &BTreeMap<Names<'a>, Occurrences>, names: &Names<'a>) -> usize {
    all.get(names).map_or(0, |one| one.count)
}

/// Returns the path of each changed variant, and what happens to it. No text has any of the data.
pub(super) fn changed(value: &Texts, copy: &Texts, rewrite: Rewrite) -> Vec<(String, String)> {
    let (Some(before), Some(after)) = (Census::of(value), Census::of(copy)) else { return Vec::new() };
    let mut changes = Vec::new();
    for (path, old) in &before.0 {
        let Some(new) = after.0.get(path) else { continue };
        let gained: Vec<_> = new.keys().filter(|names| count(new, names) > count(old, names)).collect();
        for (lost, first) in old.iter().filter(|(names, one)| one.count > count(new, names)) {
            let shared = |other: &Names| lost.iter().zip(other).take_while(|(a, b)| a == b).count();
            let Some(other) = gained.iter().max_by_key(|other| shared(other)) else { continue };
            let Some(&name) = lost.get(shared(other)) else { continue };
            let other = other.get(shared(other)).filter(|_| gained.len() == 1);
            if name == "Some" && first.is_null {
                // `Value::Null` is the null of JSON itself, and drivers return it for such a column.
                if lost.last() != Some(&"Null") {
                    let text = "`Some` of a value that is written as null would come back as `None`; use an enum \
                                with a variant for each case";
                    changes.push((path.clone(), text.into()));
                }
            } else if first.spans.iter().any(|span| is_untagged(value, copy, span.clone(), rewrite)) {
                let other = other.map_or("another variant".into(), |name| format!("`{name}`"));
                changes.push((
                    path.clone(),
                    format!("the variant `{name}` would come back as {other}; {REMEDY}"),
                ));
            }
        }
    }
    changes
}

pub(super) const REMEDY: &str =
    "remove #[serde(untagged)] from its enum, or give the variants different required fields";

/// Reports whether an untagged enum reads a part of the JSON, and not a type with its own encoding.
fn is_untagged(value: &Texts, copy: &Texts, span: Range<usize>, rewrite: Rewrite) -> bool {
    let mut changed = value.json.clone();
    changed.replace_range(span, NONSENSE);
    match rewrite(&changed) {
        Err(error) => error.to_string().contains("untagged enum"),
        // A last variant may take anything.
        Ok(text) => text.is_some_and(|text| text.contains(NONSENSE)) && value.json.len() == copy.json.len(),
    }
}

/// Reports whether two names differ only as `#[serde(rename_all)]` makes them.
fn is_same_name(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|one| one.is_alphanumeric()).flat_map(char::to_lowercase)
    }
    letters(one).eq(letters(other))
}

fn is_name(head: &str) -> bool {
    head.starts_with(char::is_uppercase) && head.chars().all(|one| one.is_alphanumeric() || one == '_')
}

fn has_field(debug: &Outline, key: &str) -> bool {
    match &*debug.parts {
        [only] if debug.bracket == Some(b'(') => has_field(only, key),
        parts => is_name(debug.head) && parts.iter().any(|field| is_same_name(field.key, key)),
    }
}

/// Returns what a tagged variant has beside or below its tag. Any other JSON stays as it is.
fn without_tag<'a, 'b>(debug: &Outline, json: &'a Outline<'b>) -> &'a Outline<'b> {
    let content = match &*json.parts {
        _ if json.bracket != Some(b'{') => return json,
        [only] if is_same_name(only.key, debug.head) => only,
        [tag, content] if tag.bracket.is_none() && is_same_name(tag.head, debug.head) => content,
        _ => return json,
    };
    // `Payment(Payment { payment: .. })` has the field within the tag.
    if has_field(debug, content.key)
        && !content.parts.iter().any(|one| one.key.eq_ignore_ascii_case(content.key))
    {
        json
    } else {
        content
    }
}

impl<'a> Census<'a> {
    fn of(texts: &'a Texts) -> Option<Self> {
        let mut census = Self::default();
        census.add("", &Outline::of(&texts.debug)?, &Outline::of(&texts.json)?, None);
        Some(census)
    }

    /// Counts the names of a value and of its parts. A flattened value has one of its keys in `flattened`.
    fn add(&mut self, path: &str, mut debug: &Outline<'a>, mut json: &Outline, flattened: Option<&Outline>) {
        let mut names = Names::new();
        loop {
            // A name without a bracket may be data, from a hand-written `Debug`. A null has none.
            if is_name(debug.head) && (debug.bracket.is_some() || json.head == "null") {
                names.push(debug.head);
                json = without_tag(debug, json);
            }
            match &*debug.parts {
                [only] if is_name(debug.head) && (only.key.is_empty() || json.bracket != Some(b'{')) => {
                    debug = only
                }
                _ => break,
            }
        }
        let entry = self.0.entry(path.into()).or_default().entry(names).or_default();
        entry.count += 1;
        if entry.spans.is_empty() {
            entry.is_null = json.head == "null" && (is_name(debug.head) || debug.bracket == Some(b'('));
            // An enum that shares its object with a tag or with other fields reads only some of the keys.
            let last = json.parts.last().filter(|_| json.bracket == Some(b'{'));
            entry.spans = once(json).chain(flattened.or(last)).map(|one| one.span.clone()).collect();
        }
        if is_name(debug.head) && debug.bracket == Some(b'{') {
            self.add_fields(path, debug, json);
        } else if debug.parts.len() == json.parts.len() {
            for (index, (part, json)) in debug.parts.iter().zip(&json.parts).enumerate() {
                let is_tuple = debug.bracket == Some(b'(');
                self.add(&if is_tuple { format!("{path}.{index}") } else { path.into() }, part, json, None);
            }
        }
    }

    fn add_fields(&mut self, path: &str, debug: &Outline<'a>, json: &Outline) {
        let mut keys: Vec<_> = json.parts.iter().filter(|_| json.bracket == Some(b'{')).collect();
        let (mut others, path_of) = (Vec::new(), |field: &Outline| format!("{path}.{}", field.key));
        for field in &debug.parts {
            match keys.iter().position(|one| is_same_name(one.key, field.key)) {
                Some(index) => self.add(&path_of(field), field, keys.remove(index), None),
                None => others.push(field),
            }
        }
        others.retain(|field| {
            let flattened = keys.iter().copied().find(|one| has_field(field, one.key));
            keys.retain(|one| !has_field(field, one.key));
            flattened.inspect(|&key| self.add(&path_of(field), field, json, Some(key))).is_none()
        });
        keys.retain(|tag| !is_same_name(tag.head, debug.head));
        if others.len() != keys.len() {
            others.retain(|field| field.head != "None"); // It may have `skip_serializing_if`.
            keys.retain(|one| one.head != "null");
        }
        // These fields are renamed. If some are skipped too, nothing says which.
        if others.len() == keys.len() {
            others.iter().zip(keys).for_each(|(field, json)| self.add(&path_of(field), field, json, None));
        }
    }
}
