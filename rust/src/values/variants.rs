//! Finds an enum that comes back as another variant.
//!
//! serde shows an untagged variant without its name, and safe code cannot read the discriminant of a nested
//! value. Only `Debug` names each variant.

use std::collections::BTreeMap;
use std::fmt::Debug;

/// Reports whether the copy has both lost and gained a name. A skipped field that becomes empty only loses some.
pub(super) fn differ(original: &dyn Debug, copy: &dyn Debug) -> bool {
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
