//! The values that the SDK refused in runs of format level 6.
//!
//! The journal does not record a call whose input the SDK has refused. To replay such a run, the SDK
//! must therefore know those inputs.

use super::{Payload, doubts, fingerprint, refusal};
use crate::Failure;
use crate::fields::Json;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// Returns the error that such a run got for a value which `encode` has accepted.
pub(crate) fn former_refusal<T: Payload>(value: &T, json: &Json) -> Option<Failure> {
    let copy: T = doubts::read(json.or_null()).ok()?;
    if fingerprint(value).ok() != fingerprint(&copy).ok() {
        return Some(refusal::<T>(
            "it would come back as another value, because JSON cannot tell `Some` of a null from `None`, nor \
             similar variants of an untagged enum from each other",
        ));
    }
    variants_differ(value, &copy).then(|| {
        refusal::<T>(
            "an enum in it would come back as another variant; remove #[serde(untagged)] from that enum, or \
             #[serde(skip)] from its field",
        )
    })
}

/// Reports whether the copy has both lost and gained a name. A skipped field that becomes empty only loses some.
/// serde shows an untagged variant without its name, so this compares the texts of `Debug`.
fn variants_differ(original: &dyn Debug, copy: &dyn Debug) -> bool {
    let (original, copy) = (format!("{original:?}"), format!("{copy:?}"));
    if original == copy {
        return false;
    }
    // Counting ignores the order of hash containers.
    let mut changes = BTreeMap::<_, i64>::new();
    for (text, change) in [(&original, -1), (&copy, 1)] {
        names_in(text).for_each(|name| *changes.entry(name).or_default() += change);
    }
    changes.values().any(|&change| change < 0) && changes.values().any(|&change| change > 0)
}

/// Yields the capitalised words outside quotes, except the variants of `Option`, which serde shows.
fn names_in(text: &str) -> impl Iterator<Item = &str> {
    let (mut quote, mut is_escaped) = (None, false);
    let is_outside_word = move |next: char| {
        match (quote, next) {
            (None, '"' | '\'') => quote = Some(next),
            (None, _) => return !next.is_alphanumeric() && next != '_',
            _ if is_escaped => is_escaped = false,
            (_, '\\') => is_escaped = true,
            _ => quote = quote.filter(|&open| open != next),
        }
        true
    };
    text.split(is_outside_word)
        .filter(|word| word.starts_with(char::is_uppercase) && !matches!(*word, "Some" | "None"))
}
