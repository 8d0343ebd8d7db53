//! Remembers the texts that a type has recently read back, because a result is often the next input.

use std::any::TypeId;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const SLOTS: usize = 4096;

static HASHES: [AtomicU64; SLOTS] = [const { AtomicU64::new(0) }; SLOTS];
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// What the reading of one value's text has shown about all values with that type and text.
pub(super) enum Proof {
    Nothing,
    Storable,
    /// They can be stored, the type reads each key, and it writes all fields of the copy as the same text.
    Stable,
}

/// Returns the slot of a text, and its hash. The lowest bit is free, and marks a stable text in the slot.
fn find(of: TypeId, text: &str) -> (&'static AtomicU64, u64) {
    let hash = HASHER.hash_one((of, text));
    (&HASHES[hash as usize % SLOTS], hash & !1)
}

/// Calls `verify`, unless it has recently proved something for the same type and text.
pub(super) fn once(
    of: TypeId,
    text: &str,
    verify: impl FnOnce() -> Result<Proof, String>,
) -> Result<(), String> {
    let (slot, hash) = find(of, text);
    if slot.load(Relaxed) & !1 != hash {
        match verify()? {
            Proof::Nothing => {}
            Proof::Storable => slot.store(hash, Relaxed),
            Proof::Stable => slot.store(hash | 1, Relaxed),
        }
    }
    Ok(())
}

/// Reports whether a text has recently proved to be stable for a type.
pub(super) fn is_stable(of: TypeId, text: &str) -> bool {
    let (slot, hash) = find(of, text);
    slot.load(Relaxed) == hash | 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_success_covers_no_other_type_or_text_and_a_failure_is_repeated() {
        let (one, other, refuse) = (TypeId::of::<u8>(), TypeId::of::<i8>(), || Err(String::new()));
        assert!(once(one, "first", || Ok(Proof::Storable)).is_ok());
        assert!(once(one, "second", || Ok(Proof::Nothing)).is_ok());
        for (of, text) in [(other, "first"), (one, "second"), (one, "second")] {
            assert!(once(of, text, refuse).is_err());
        }
    }
}
