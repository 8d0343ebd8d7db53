//! Holds a run whose loop makes calls that differ only in what their closures have captured.
//!
//! A replay recognises a call by its name and its input. In another order, as over a `HashMap`, such calls
//! would get each other's outcomes. Rust does not show what a closure has captured, so the SDK refuses the
//! second call instead.

use super::execution::State;
use super::handle::Handle;
use super::scheduler::{Id, Role};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::panic::Location;

/// Returns a digest of the caller's line, the name and the input, if the function has captured anything.
#[track_caller]
pub(super) fn digest<F>(_function: &F, name: &str, input: &str) -> Option<u64> {
    let call = (Location::caller(), name, input);
    (size_of::<F>() > 0).then(|| BuildHasherDefault::<DefaultHasher>::new().hash_one(call))
}

impl Handle {
    /// Sets the digest that no later call may repeat. `None` exempts this call.
    pub fn with_digest(self, digest: Option<u64>) -> Self {
        self.act(|state, id, _| state.promise(id).closure_digest = digest);
        self
    }
}

impl State {
    /// Holds the run if a promise that begins repeats an earlier call. Each call of a handler has its own
    /// record, because the journal fixes their order.
    pub fn check_repeat(&mut self, id: Id, mut task: Id) {
        let Some(digest) = self.promises[&id].closure_digest else { return };
        while matches!(self.tasks[&task].role, Role::Spawned | Role::Group | Role::Shield)
            && let Some(owner) = self.promises[&task].owner.filter(|owner| self.tasks.contains_key(owner))
        {
            task = owner;
        }
        if !self.task(task).closure_digests.insert(digest) {
            let mistake = "two calls that differ only in their captured variables, so a replay could swap them. \
                           If their order never changes, add `.fixed_order()`. Otherwise pass the data as \
                           input, and check which items this run has already handled. The call is";
            self.refuse(mistake, self.promises[&id].site);
        }
    }
}
