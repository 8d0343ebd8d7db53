//! Remembers the texts that a type has recently read back, because a result is often the next input.

use std::any::TypeId;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const SLOTS: usize = 4096;

static HASHES: [AtomicU64; SLOTS] = [const { AtomicU64::new(0) }; SLOTS];
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// Calls `verify`, unless it has recently returned true for the same type and text.
pub(super) fn once(
    of: TypeId,
    text: &str,
    verify: impl FnOnce() -> Result<bool, String>,
) -> Result<(), String> {
    let hash = HASHER.hash_one((of, text));
    let slot = &HASHES[hash as usize % SLOTS];
    if slot.load(Relaxed) != hash && verify()? {
        slot.store(hash, Relaxed);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_success_covers_no_other_type_or_text_and_a_failure_is_repeated() {
        let (one, other, refuse) = (TypeId::of::<u8>(), TypeId::of::<i8>(), || Err(String::new()));
        assert!(once(one, "first", || Ok(true)).is_ok());
        assert!(once(one, "second", || Ok(false)).is_ok());
        for (of, text) in [(other, "first"), (one, "second"), (one, "second")] {
            assert!(once(of, text, refuse).is_err());
        }
    }
}
