//! Passes a cancellation on to the branches of a task that have missed it.
//!
//! A cancellation reaches a task once, and later operations count as cleanup. But the branches of `join!`
//! or `buffer_unordered` are one task, so one branch can take the cancellation from the others. Each of
//! those gets it at its next operation, as if it were a task of its own.

use super::execution::State;
use super::scheduler::{Id, Role};
use crate::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

/// What the SDK knows of a task's branches since its newest cancellation. A *member* of a combinator such
/// as `FuturesUnordered` has its own waker. The other branches share the task's, so the SDK only counts them.
#[derive(Default)]
pub(super) struct Branches {
    /// The promises that the task awaited at the cancellation.
    awaited: BTreeSet<Id>,
    /// How many of those have given another outcome than a cancellation to a branch, and whether to a member.
    resumed: usize,
    has_resumed_member: bool,
    /// A channel or a lock had the task's waker at the cancellation.
    awaited_channel: bool,
    /// How many wakes of channels and locks have caused the task's present poll.
    pub wakes: usize,
    /// By address, the waker of each member that has got the cancellation. Keeping the waker keeps a new
    /// member from getting the same address.
    informed: BTreeMap<usize, Waker>,
}

impl Branches {
    /// Reports whether the running code may have resumed without the cancellation.
    pub fn may_have_missed(&self, may_be_member: bool) -> bool {
        // A combinator with members holds and wakes the task's waker just as a channel does.
        let is_woken = self.awaited_channel && self.wakes > 0 && self.informed.is_empty();
        is_woken || self.resumed > 0 || may_be_member && self.has_resumed_member
    }

    /// Reports whether a branch that is no member has resumed without the cancellation.
    pub fn has_resumed(&self) -> bool {
        self.resumed > 0
    }

    /// Notes that the running branch knows of the cancellation.
    pub fn inform(&mut self) {
        (self.resumed, self.has_resumed_member, self.wakes) = (0, false, 0);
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
        self.polls.resumed.extend(member);
        if self.tasks[&task].cancellation.is_none() {
            return;
        }
        let branches = &mut self.task(task).branches;
        match (member, is_cancellation, branches.awaited.contains(&id)) {
            (Some(address), true, _) => _ = branches.informed.insert(address, waker.clone()),
            (Some(_), false, true) => branches.has_resumed_member = true,
            (None, false, true) => branches.resumed += 1,
            (None, true, false) if branches.resumed > 0 => branches.resumed -= 1,
            (None, true, false) => branches.wakes = branches.wakes.saturating_sub(1),
            _ => {}
        }
    }

    /// Returns the task's cancellation if the branch that begins a promise has missed it.
    pub fn missed_cancellation(&self, id: Id, task: Id) -> Option<Failure> {
        let (cancellation, branches) =
            (self.tasks[&task].cancellation.as_ref()?, &self.tasks[&task].branches);
        let member = self.promises[&id].waker.as_ref().and_then(|waker| self.member_of(task, waker));
        let has_missed = match member.filter(|_| !branches.informed.is_empty()) {
            Some(address) => !branches.informed.contains_key(&address),
            None => branches.may_have_missed(member.is_some()),
        };
        let is_exempt = self.interrupted.contains_key(&task) || self.tasks[&task].role == Role::Group;
        (has_missed && !is_exempt).then(|| cancellation.clone())
    }

    /// Returns the address of a waker, unless it is the task's own.
    pub fn member_of(&self, task: Id, waker: &Waker) -> Option<usize> {
        let own = Waker::from(self.tasks[&task].waker.clone());
        (waker.data() != own.data()).then(|| waker.data().addr())
    }
}
