//! Holds a run if a branch of a cancelled task goes on without having got the cancellation.
//!
//! A cancellation reaches a task once, and later operations count as cleanup. But the branches of `join!`
//! or `buffer_unordered` are one task, so one branch can take the cancellation from the others. The SDK
//! cannot tell their further work from cleanup. Performing it could ship a cancelled order, and failing it
//! could lose a refund, so the SDK does neither.

use super::execution::State;
use super::scheduler::{Id, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

/// What the SDK knows of a task's branches since its newest cancellation.
#[derive(Default)]
pub(super) struct Branches {
    /// The promises that the task awaited at the cancellation.
    awaited: BTreeSet<Id>,
    /// One of those has given the task another outcome than a cancellation.
    has_other_outcome: bool,
    /// A channel or a lock had the task's waker at the cancellation.
    awaited_channel: bool,
    /// A channel or a lock has caused the task's present poll.
    pub is_woken: bool,
    /// By address, the waker of each member of a combinator that has got the cancellation. Keeping the
    /// waker keeps a new member from getting the same address.
    informed: BTreeMap<usize, Waker>,
}

impl Branches {
    /// Reports whether the running branch may have resumed without the cancellation.
    pub fn may_have_missed(&self) -> bool {
        // A combinator with wakers of its own holds and wakes the task's waker just as a channel does.
        self.has_other_outcome || self.awaited_channel && self.is_woken && self.informed.is_empty()
    }

    /// Notes that the running branch knows of the cancellation.
    pub fn inform(&mut self) {
        (self.has_other_outcome, self.is_woken) = (false, false);
    }
}

impl State {
    /// Notes what a task awaits, just before its cancellation.
    pub fn note_branches(&mut self, id: Id) {
        let Some(task) = self.tasks.get(&id) else { return };
        let awaited =
            BTreeSet::from_iter(task.members.iter().copied().filter(|id| self.promises[id].waker.is_some()));
        let awaited_channel = Arc::strong_count(&task.waker) > 1 + awaited.len();
        self.task(id).branches = Branches { awaited, awaited_channel, ..Branches::default() };
    }

    /// Notes the outcome that a branch takes.
    pub fn note_outcome(&mut self, id: Id, task: Id, waker: &Waker, is_cancellation: bool) {
        let member = self.member_of(task, waker);
        let task = self.task(task);
        if !is_cancellation {
            task.branches.has_other_outcome |= task.branches.awaited.contains(&id);
        } else if task.cancellation.is_some() {
            task.branches.informed.extend(member.map(|address| (address, waker.clone())));
        }
    }

    /// Holds the run if the branch that begins a promise may have missed the cancellation.
    pub fn check_branch(&mut self, id: Id, task: Id) {
        if self.interrupted.contains_key(&task) || self.tasks[&task].role == Role::Group {
            return;
        }
        let (promise, branches) = (&self.promises[&id], &self.tasks[&task].branches);
        let member = promise.waker.as_ref().and_then(|waker| self.member_of(task, waker));
        let may_have_missed = match member.filter(|_| !branches.informed.is_empty()) {
            Some(address) => !branches.informed.contains_key(&address),
            None => branches.may_have_missed(),
        };
        if may_have_missed {
            let mistake = "a call after a cancellation that its branch of a join may have missed. Put cleanup \
                           into `ctx.shield`, and run other branches with `ctx.all` or `ctx.map`. The call is";
            self.refuse(mistake, promise.site);
        }
    }

    /// Returns the address of a waker, unless it is the task's own.
    fn member_of(&self, task: Id, waker: &Waker) -> Option<usize> {
        let own = Waker::from(self.tasks[&task].waker.clone());
        (waker.data() != own.data()).then(|| waker.data().addr())
    }
}
