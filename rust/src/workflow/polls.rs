//! Decides when an operation begins, and which outcome is ready first. Stored runs depend on these rules.
//!
//! A future that is never polled must have no effect. However, `select!` polls its branches in a random
//! order, and stops at the first that is ready. So a poll only notes the operation. When the task has to
//! wait, the noted operations begin in the order of their calls.
//!
//! If the task takes an outcome, chance may have decided which operations it has polled just before. Those
//! polls do not count. The scheduler polls the task once more, to learn what it still awaits.

use super::execution::{Code, Execution, State};
use super::scheduler::{Id, Promise, Role};
use crate::fields::Fields;
use crate::step::StepCode;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::mem::take;

/// The work of a promise that has not begun. It has users' code, so drop it outside the state's borrow.
pub(super) enum Plan {
    Command(Fields, Option<StepCode>),
    Task(Role, Code),
}

/// Of a run's untaken outcomes, only the one with the lowest rank is ready without a grant.
pub(super) type Rank = (Reverse<u64>, u64);

/// What the current task has polled since it last waited.
#[derive(Default)]
pub(super) struct Polls {
    /// The counter when the task resumed.
    pub since: u64,
    /// The plans that it has polled since it last took an outcome.
    recent: BTreeSet<Id>,
    /// The plans whose polls do not count.
    doubtful: BTreeSet<Id>,
    /// The plans that begin when it waits.
    pub wanted: BTreeSet<Id>,
    /// It has taken an outcome while a plan with at most this ID existed.
    doubts_until: Option<Id>,
    /// The order of the outcome that it has taken last.
    pub taken: Option<u64>,
    /// The address of the waker of each member of a combinator that has taken an outcome.
    pub resumed: BTreeSet<usize>,
    /// The waits and finished promises that have returned `Pending` since it last took an outcome.
    unready: Vec<Id>,
}

impl Polls {
    pub fn new(since: u64) -> Self {
        Self { since, ..Self::default() }
    }

    pub fn will_begin(&self, id: Id) -> bool {
        self.recent.contains(&id) || self.wanted.contains(&id)
    }

    /// Reports whether the task has made a call in this poll, and has taken no outcome since.
    pub fn is_fresh(&self, id: Id) -> bool {
        id > self.since && self.doubts_until.is_none_or(|last| last < id)
    }

    /// Notes that the task's poll has returned.
    pub fn end(&mut self) {
        self.wanted.extend(take(&mut self.recent));
        self.unready.clear();
    }
}

impl Promise {
    pub fn rank(&self) -> Option<Rank> {
        self.outcome.as_ref().map(|(order, _)| (Reverse(self.passed_over_at), *order))
    }
}

impl State {
    pub fn note_pending(&mut self, id: Id) {
        if self.plans.contains_key(&id) {
            self.polls.recent.insert(id);
        }
        if self.promises[&id].signal.is_some() || self.promises[&id].outcome.is_some() {
            self.polls.unready.push(id);
        }
    }

    pub fn note_ready(&mut self) {
        self.polls.doubtful.extend(take(&mut self.polls.recent));
        self.polls.doubts_until = Some(self.counter);
        self.polls.unready.clear();
    }

    /// Notes a new call. If the task has taken no outcome since it polled a promise, a channel has probably
    /// won against that promise. It then gets the lowest rank, so that a busy channel cannot starve it.
    pub fn note_call(&mut self) {
        for id in take(&mut self.polls.unready) {
            self.prefer(id);
        }
    }

    pub fn prefer(&mut self, id: Id) {
        let Some(promise) = self.promises.get_mut(&id) else { return };
        promise.rank().map(|rank| self.untaken.remove(&rank));
        promise.passed_over_at = self.counter;
        self.untaken.extend(promise.rank());
    }

    /// Reports whether an outcome can be ready without a grant, because no other could be ready too.
    pub fn is_first(&self, id: Id) -> bool {
        self.untaken.first().copied() == self.promises[&id].rank()
            && self.granted.is_none_or(|id| !self.promises.contains_key(&id))
    }

    /// Wakes the plans whose polls do not count, and reports whether the task needs another poll. The answer
    /// ignores which plans those are, because the number of polls must not be random.
    pub fn wake_doubtful(&mut self) -> bool {
        for id in take(&mut self.polls.doubtful) {
            self.promises.get(&id).and_then(|one| one.waker.as_ref()).inspect(|waker| waker.wake_by_ref());
        }
        self.polls.doubts_until.take().is_some_and(|last| self.plans.range(..=last).next().is_some())
    }
}

impl Execution {
    /// Begins the plans that a task wants, in the order of their calls.
    pub(super) fn begin_wanted(&self, task: Id) {
        let wanted = take(&mut self.state().polls.wanted);
        wanted.into_iter().for_each(|id| self.begin_plan(id, task));
    }

    /// Begins a promise as a member of the current task, unless it has begun or ended.
    pub(super) fn begin_plan(&self, id: Id, task: Id) {
        let Some(mut plan) = self.state().plans.remove(&id) else { return };
        let mut state = self.state();
        if state.is_dead || !state.can_cancel(id) {
            return;
        }
        state.set_owner(id, Some(task));
        let missed = state.missed_cancellation(id, task);
        match &plan {
            Plan::Command(command, _) => state.note_beginning(id, task, Some(command), missed.is_some()),
            Plan::Task(Role::Spawned | Role::Group, _) => {
                state.note_beginning(id, task, None, missed.is_some())
            }
            Plan::Task(..) => {}
        }
        // An outcome that is there at once becomes due. A wake would send the task to the end of the queue.
        let waker = state.promise(id).waker.take();
        match plan {
            Plan::Command(..) | Plan::Task(Role::Spawned | Role::Group, _)
                if let Some(cancellation) = &missed =>
            {
                state.cancel_with(id, cancellation, "");
            }
            Plan::Task(role, code) => {
                drop(state);
                self.begin_task(id, role, code);
                state = self.state();
            }
            Plan::Command(command, ref mut code) => {
                state.pass_interruption(id);
                if state.can_cancel(id) && !state.take_unclaimed_signal(id) {
                    let call = code.take().map(|code| (code, command.json_of("input")));
                    let operation = state.begin(id, command);
                    state.steps.extend(call.map(|call| (operation, call)));
                }
            }
        }
        if let Some(promise) = state.promises.get_mut(&id).filter(|_| waker.is_some()) {
            promise.waker = waker;
            let due = promise.outcome.as_ref().map(|(order, _)| (*order, id));
            state.due.extend(due);
        }
    }
}
