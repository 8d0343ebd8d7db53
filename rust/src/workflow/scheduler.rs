//! Decides the order in which a run's code goes on. Stored runs depend on it, so it must not change.
//!
//! Tasks run in the order in which they were woken. Within a task, `select!` may poll its branches in a
//! random order, so only one promise is ready at a time. That is the one with the run's oldest outcome,
//! unless the module `polls` prefers another.
//!
//! Any other promise with an outcome becomes *due*. After the poll, the scheduler *grants* the oldest due
//! promise, and polls the task again. When no task is ready, it grants one condition after the other,
//! oldest first, until a predicate holds.
//!
//! Promises form a tree: each belongs to the task that has begun it or polled it last. A cancellation
//! goes down that tree, and stops at shields.

use super::branches::Branches;
use super::execution::{Code, Execution, Outcome, Site, State, current};
use super::polls::Polls;
use super::refusals::Opening;
use crate::diagnostics::catch;
use crate::fields::{Fields, Json};
use crate::session::{Notice, Session};
use crate::{Failure, outgoing};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::iter::successors;
use std::mem::{replace, take};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

/// Identifies a promise, and its task if it has one. IDs have the order of the code's calls.
pub(super) type Id = u64;
pub(super) const MAIN: Id = 1;

/// The outcome of an operation, a condition or a task, until the code takes it.
pub(super) struct Promise {
    pub site: Site,
    /// The type of its command, or "task" or "condition".
    pub kind: &'static str,
    pub owner: Option<Id>,
    /// The host's ID of the operation, or 0.
    pub operation: u64,
    /// The turn of its command, and the index there.
    pub command: Option<(u64, usize)>,
    /// The outcome, with its place among the run's outcomes.
    pub outcome: Option<(u64, Outcome)>,
    /// How many signals had arrived before that outcome.
    pub signals_before: u64,
    /// The turn of that outcome.
    pub settled_in: u64,
    pub waker: Option<Waker>,
    /// The counter at its first cancellation.
    pub cancelled_at: Option<u64>,
    /// The counter when a channel last won against it, or 0.
    pub passed_over_at: u64,
    /// It is a child with the close policy `Abandon`.
    pub is_abandoned: bool,
    /// No handle will take the outcome.
    pub is_detached: bool,
    /// The name of the signal that it waits for.
    pub signal: Option<String>,
    pub signal_number: Option<u64>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Role {
    Main,
    Handler {
        number: u64,
        is_update: bool,
    },
    /// The handler of a signal that a wait has given back. The host does not know of it.
    LocalHandler,
    Spawned,
    /// The task of a race or a map. It runs even if it is cancelled, to wait for its members.
    Group,
    Shield,
}

pub(super) struct Task {
    pub role: Role,
    pub code: Option<Code>,
    pub has_begun: bool,
    /// It has done more than wait, and so may have to clean up.
    pub has_acted: bool,
    outcome: Option<Outcome>,
    pub waker: Arc<TaskWaker>,
    /// Its promises that have no outcome yet.
    pub members: BTreeSet<Id>,
    pub cancellation: Option<Failure>,
    pub branches: Branches,
    /// The calls with which its concurrent branches have begun.
    pub openings: BTreeSet<Opening>,
}

pub(super) struct TaskWaker {
    session: Weak<Session>,
    run: u64,
    task: Id,
    is_queued: AtomicBool,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let is_own = |one: &Rc<Execution>| {
            one.number == self.run && Arc::as_ptr(&one.session) == self.session.as_ptr()
        };
        if let Some(execution) = current().filter(is_own) {
            if execution.is_in_users_code() {
                execution.woken.borrow_mut().insert(self.task);
                execution.state().tasks.entry(self.task).and_modify(|task| task.branches.wakes += 1);
            } else if !self.is_queued.swap(true, Relaxed) {
                execution.ready.borrow_mut().push_back(self.task);
            }
        } else if let Some(session) = self.session.upgrade() {
            session.notify(Notice::ForeignWake(self.run));
        }
    }
}

impl Execution {
    /// Adds the task of the workflow or of a handler.
    pub(super) fn spawn(&self, role: Role, owner: Option<Id>, code: Code, site: Site) -> Id {
        let id = self.state().add_promise("task", owner, site);
        self.begin_task(id, role, code);
        id
    }

    /// Gives a promise its task, which runs after those that are ready. A shield or a group runs at once.
    pub(super) fn begin_task(&self, id: Id, role: Role, code: Code) {
        let mut state = self.state();
        state.promise(id).is_detached = !matches!(role, Role::Spawned | Role::Group | Role::Shield);
        let session = Arc::downgrade(&self.session);
        let waker = Arc::new(TaskWaker { session, run: self.number, task: id, is_queued: true.into() });
        let (code, members) = (Some(code), BTreeSet::new());
        let has_begun = matches!(role, Role::Shield | Role::Group);
        let task = Task {
            role,
            code,
            has_begun,
            outcome: None,
            waker,
            members,
            cancellation: None,
            branches: Branches::default(),
            openings: BTreeSet::new(),
            has_acted: false,
        };
        state.tasks.insert(id, task);
        state.pass_interruption(id);
        drop(state);
        if has_begun {
            self.run_task(id);
        } else {
            self.ready.borrow_mut().push_back(id);
        }
    }

    fn must_stop(&self) -> bool {
        self.state().is_dead || self.session.watchdog.is_overdue()
    }

    pub(super) fn run_until_rest(&self) {
        loop {
            self.run_ready();
            if self.must_stop()
                || !(self.handle_given_back()
                    || self.try_conditions()
                    || self.state().end_a_task()
                    || self.drop_a_stuck_task())
            {
                return self.state().begin_standing_waits();
            }
        }
    }

    fn run_ready(&self) {
        while !self.must_stop() {
            for id in self.woken.take() {
                self.state().tasks.get(&id).inspect(|task| task.waker.wake_by_ref());
            }
            let Some(id) = self.ready.borrow_mut().pop_front() else { return };
            self.run_task(id);
        }
    }

    /// Lets each condition test its predicate, until one holds. Its code may make the others false again.
    fn try_conditions(&self) -> bool {
        let (mut last, counter) = (0, self.state().counter);
        while self.state().counter == counter {
            let Some(&id) = self.state().conditions.range(last + 1..).next() else { return false };
            self.state().grant(id);
            self.run_ready();
            (last, self.state().granted) = (id, None);
        }
        true
    }

    /// Ends a cancelled task that no operation can tell of that, and reports whether there was one.
    fn drop_a_stuck_task(&self) -> bool {
        let Some(id) = self.state().find_stuck_task() else { return false };
        self.state().task(id).has_begun = false; // It then ends like a task that has never begun.
        self.run_task(id);
        true
    }

    /// Reports whether a task that has returned `Pending` can go on. Before it waits, its plans begin.
    fn prepare_next_poll(&self, own: &TaskWaker) -> bool {
        let wake_next = || {
            // The wake is only for combinators. The caller polls the task, so it must not enter the queue.
            let (was_queued, mut state) = (own.is_queued.swap(true, Relaxed), self.state());
            let due = state.due.pop_first().inspect(|&(_, due)| state.grant(due));
            let goes_on = due.is_some() || state.wake_doubtful();
            own.is_queued.store(was_queued, Relaxed);
            goes_on
        };
        self.state().polls.end();
        wake_next() || {
            self.begin_wanted(own.task);
            wake_next()
        }
    }

    /// Polls a task until it waits or ends.
    fn run_task(&self, id: Id) {
        let mut state = self.state();
        let Some(task) = state.tasks.get_mut(&id) else { return };
        let Some(mut code) = task.code.take() else { return };
        let own = task.waker.clone();
        own.is_queued.store(false, Relaxed);
        let has_begun = replace(&mut task.has_begun, true);
        let mut outcome = task.cancellation.clone().filter(|_| !has_begun).map(Err);
        let outer = (state.current.replace(id), take(&mut state.due), state.granted);
        let (polls, warnings) = (Polls::new(state.counter), state.warnings.len());
        let outer_polls = replace(&mut state.polls, polls);
        drop(state);

        let waker = Waker::from(own.clone());
        while outcome.is_none() && !self.must_stop() {
            match catch(|| code.as_mut().poll(&mut Context::from_waker(&waker))) {
                Err(panic) => self.hold_for_panic(panic),
                Ok(Poll::Ready(ended)) => outcome = Some(ended),
                Ok(Poll::Pending) if id == MAIN && self.state().next.is_some() => {
                    outcome = Some(Ok(Json::default()))
                }
                Ok(Poll::Pending) if self.prepare_next_poll(&own) => {}
                Ok(Poll::Pending) => break,
            }
        }
        let code = outcome.is_none().then_some(code);
        self.state().polls.end();
        self.begin_wanted(id); // A future can outlive its task.

        let mut state = self.state();
        (state.current, state.due, state.granted) = outer;
        state.polls = outer_polls;
        if matches!(outcome, Some(Err(_))) && state.task(id).role != Role::Group {
            state.warnings.truncate(warnings); // An error is a reason to drop futures without an await.
        }
        if !self.woken.borrow().contains(&id) {
            state.task(id).branches.wakes = 0;
        }
        let (task, has_ended) = (state.task(id), outcome.is_some());
        (task.code, task.outcome) = (code, outcome);
        if has_ended && id != MAIN && state.may_end(id) {
            state.end_task(id);
        } else if has_ended {
            // The workflow's end comes last.
            let index = state.ending.iter().take_while(|&&other| other != MAIN).count();
            state.ending.insert(index, id);
        }
    }
}

impl State {
    pub fn promise(&mut self, id: Id) -> &mut Promise {
        self.promises.get_mut(&id).expect("a promise stays while it has a handle or no outcome")
    }

    pub fn task(&mut self, id: Id) -> &mut Task {
        self.tasks.get_mut(&id).expect("a task stays while it runs or has members")
    }

    pub fn add_promise(&mut self, kind: &'static str, owner: Option<Id>, site: Site) -> Id {
        self.counter += 1;
        self.note_call();
        let promise = Promise {
            site,
            kind,
            owner: None,
            operation: 0,
            command: None,
            outcome: None,
            signals_before: 0,
            settled_in: 0,
            waker: None,
            cancelled_at: None,
            passed_over_at: 0,
            is_abandoned: false,
            is_detached: false,
            signal: None,
            signal_number: None,
        };
        self.promises.insert(self.counter, promise);
        self.set_owner(self.counter, owner);
        self.counter
    }

    pub fn set_owner(&mut self, id: Id, owner: Option<Id>) {
        if let Some(earlier) = replace(&mut self.promise(id).owner, owner) {
            self.task(earlier).members.remove(&id);
        }
        if let Some(owner) = owner {
            self.task(owner).members.insert(id);
            self.task(owner).has_acted |= !matches!(self.promises[&id].kind, "sleep" | "wait" | "condition");
        }
    }

    /// Yields a promise, and the tasks above it.
    pub fn lineage(&self, id: Id) -> impl Iterator<Item = Id> {
        successors(Some(id), |id| self.promises[id].owner)
    }

    /// Gives a pending promise to the task that polls it, or a shared one to the task above all its readers.
    pub fn adopt(&mut self, id: Id, actor: Id, is_shared: bool) {
        let promise = &self.promises[&id];
        if promise.outcome.is_none()
            && promise.owner != Some(actor)
            && self.lineage(actor).all(|above| above != id)
        {
            let owner =
                self.lineage(actor).find(|&task| !is_shared || self.lineage(id).any(|above| above == task));
            self.set_owner(id, Some(owner.unwrap_or(MAIN)));
        }
    }

    fn grant(&mut self, id: Id) {
        self.granted = None;
        if let Some(waker) = self.promises.get(&id).and_then(|promise| promise.waker.as_ref()) {
            self.granted = Some(id);
            waker.wake_by_ref();
        }
    }

    pub fn settle(&mut self, id: Id, outcome: Outcome) {
        self.set_owner(id, None);
        self.conditions.remove(&id);
        self.counter += 1;
        self.untaken.insert((Reverse(self.promises[&id].passed_over_at), self.counter));
        let (order, arrival) = (self.counter, (self.races.signals_before, self.turns));
        let promise = self.promise(id);
        (promise.signals_before, promise.settled_in) = arrival;
        promise.outcome = Some((order, outcome));
        if promise.is_detached {
            self.discard(id);
        } else if let Some(waker) = &promise.waker {
            waker.wake_by_ref();
        }
    }

    pub fn remove(&mut self, id: Id) -> Option<Promise> {
        let promise = self.promises.remove(&id)?;
        self.untaken.remove(&promise.rank()?);
        Some(promise)
    }

    /// Removes a promise whose outcome the code will not take.
    pub fn discard(&mut self, id: Id) {
        if let Some(Promise { outcome: Some((_, Err(error))), kind, site, signal: None, .. }) =
            self.remove(id)
            && !error.is_cancelled()
        {
            let text = format!("the {kind} of {site} has failed, and no code has got its error: {error}");
            self.warnings.push(("unawaited-failure", text));
        }
    }

    /// Tells the host that the code no longer waits for an operation.
    pub fn withdraw(&mut self, id: Id, reason: &str) {
        let Promise { operation, site, .. } = self.promises[&id];
        if self.operations.remove(&operation).is_some() {
            self.give(
                outgoing::cancel_command().id(operation).reason(Some(reason).filter(|text| !text.is_empty())),
                site,
            );
        }
    }

    /// Yields the members of a task, and theirs. It does not look into shields.
    pub fn below(&self, id: Id) -> impl Iterator<Item = Id> {
        let members = |id| self.tasks.get(&id).map(|task| task.members.iter().copied()).unwrap_or_default();
        let mut left = vec![members(id)];
        std::iter::from_fn(move || {
            loop {
                let Some(id) = left.last_mut()?.next() else {
                    left.pop();
                    continue;
                };
                left.extend((!self.is_shield(id)).then(|| members(id)));
                return Some(id);
            }
        })
    }

    pub fn is_shield(&self, id: Id) -> bool {
        self.tasks.get(&id).is_some_and(|task| task.role == Role::Shield)
    }

    /// Reports whether no task below this one is a shield, or cleans up after its cancellation.
    fn may_end(&self, id: Id) -> bool {
        let has_succeeded = matches!(self.tasks[&id].outcome, Some(Ok(_)));
        !self.below(id).filter_map(|id| self.tasks.get(&id)).any(|task| {
            task.role == Role::Shield
                || task.cancellation.is_some()
                || task.role == Role::LocalHandler && has_succeeded
        })
    }

    fn end_a_task(&mut self) -> bool {
        let Some(index) = self.ending.iter().position(|&id| self.may_end(id)) else { return false };
        let id = self.ending.remove(index);
        self.end_task(id);
        true
    }

    fn end_task(&mut self, id: Id) {
        let Some(mut outcome) = self.task(id).outcome.take() else { return };
        match self.task(id).role {
            Role::Main => return self.end_workflow(outcome),
            Role::Handler { number, .. } => {
                self.end_handler(id, number, replace(&mut outcome, Ok(Json::default())))
            }
            _ => {}
        }
        let heir = self.promise(id).owner.unwrap_or(MAIN);
        for member in take(&mut self.task(id).members) {
            self.set_owner(member, Some(heir));
        }
        self.tasks.remove(&id);
        self.interrupted.remove(&id);
        self.messages.running.remove(&id);
        self.settle(id, outcome);
    }

    /// Gives the command of an operation, and returns the host's ID for it.
    pub fn begin(&mut self, id: Id, command: Fields) -> u64 {
        self.last_operation += 1;
        let (operation, place) = (self.last_operation, (self.turns, self.commands.len()));
        let promise = self.promise(id);
        (promise.operation, promise.command) = (operation, Some(place));
        let site = promise.site;
        self.operations.insert(operation, id);
        self.give(command.id(operation), site);
        operation
    }
}
