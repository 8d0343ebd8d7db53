//! Reports the operations that got a missed cancellation, unless they are further items of a batch.
//!
//! Such an operation may be cleanup, which then does not happen. It counts as a further item if earlier
//! items of its task have begun with the same call. Nothing here changes what a run does.

use super::execution::{Site, State};
use super::scheduler::Id;
use crate::fields::Fields;
use std::hash::{DefaultHasher, Hasher};

/// The most calls that a task remembers as the beginning of an item.
const OPENINGS_MAX: usize = 32;
/// The most operations that the diagnostic names.
const NAMED_MAX: usize = 10;

/// The line of a call, and a hash of its name without digits, which may number the items.
pub(super) type Opening = (Site, u64);

fn name_of(command: &Fields) -> Option<String> {
    command.text_of("name").or_else(|| command.text_of("workflow")).filter(|name| !name.is_empty())
}

impl State {
    fn opening_of(&self, id: Id, command: Option<&Fields>) -> Opening {
        let mut hasher = DefaultHasher::new();
        let name = command.and_then(name_of).unwrap_or_default();
        name.split(|one: char| one.is_ascii_digit()).for_each(|part| hasher.write(part.as_bytes()));
        (self.promises[&id].site, hasher.finish())
    }

    /// Notes a promise that begins. `command` is that of an operation, and `is_refused` says that it fails.
    pub fn note_beginning(&mut self, id: Id, task: Id, command: Option<&Fields>, is_refused: bool) {
        let member = self.promises[&id].waker.as_ref().and_then(|waker| self.member_of(task, waker));
        let own = &self.tasks[&task];
        let is_first = match member {
            Some(address) => !self.polls.resumed.contains(&address),
            None if is_refused => !own.branches.has_resumed(),
            None => own.members.len() > 1,
        };
        if is_refused {
            if !(is_first && own.openings.contains(&self.opening_of(id, command)))
                && self.refused.len() < NAMED_MAX
            {
                let name = command.and_then(name_of).map(|name| format!(" {name:?}")).unwrap_or_default();
                let promise = &self.promises[&id];
                self.refused.insert(format!("the {}{name} of {}", promise.kind, promise.site));
            }
        } else if is_first && own.cancellation.is_none() && own.openings.len() < OPENINGS_MAX {
            let opening = self.opening_of(id, command);
            self.task(task).openings.insert(opening);
        }
    }

    /// Returns the text of the diagnostic `refused-after-cancel`, if the turn needs one.
    pub fn take_refusals(&mut self) -> Option<String> {
        (!self.refused.is_empty()).then(|| {
            let refused = Vec::from_iter(std::mem::take(&mut self.refused));
            format!(
                "after a cancellation, these operations have not run, because they are in branches that may have \
                 missed it: {}; any cleanup among them needs `ctx.shield` or `ctx.map`",
                refused.join(", ")
            )
        })
    }
}
