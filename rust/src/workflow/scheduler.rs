//! Decides the order in which a run's code goes on. Stored runs depend on it, so it must not change.
//!
//! Tasks run in the order in which they were woken. Within a task, `select!` may poll its branches in a
//! random order, so a promise with an outcome is not ready at once: it only becomes *due*. After the poll,
//! the scheduler *grants* the due promise with the oldest outcome, and polls the task again. When no task
//! is ready, it grants one condition after the other, oldest first, until a predicate holds.
//!
//! Promises form a tree: each belongs to the task that has created it or polled it last. A cancellation
//! goes down that tree, and stops at shields.

use super::execution::{Code, Execution, Outcome, Site, State, current};
use crate::diagnostics::catch;
use crate::fields::{Field, Fields, Json};
use crate::session::{Notice, Session};
use crate::{Failure, kind, outgoing};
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
    kind: &'static str,
    owner: Option<Id>,
    /// The host's ID of the operation, or 0.
    pub operation: u64,
    /// The turn of its command, and the index there.
    command: Option<(u64, usize)>,
    /// The outcome, with its place among the run's outcomes.
    pub outcome: Option<(u64, Outcome)>,
    waker: Option<Waker>,
    is_cancelled: bool,
    /// No handle will take the outcome.
    is_detached: bool,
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
    code: Option<Code>,
    has_begun: bool,
    outcome: Option<Outcome>,
    waker: Arc<TaskWaker>,
    /// Its promises that have no outcome yet.
    pub members: BTreeSet<Id>,
    pub cancellation: Option<Failure>,
    /// No call has returned that cancellation yet, so the next one must.
    pub is_interrupted: bool,
}

struct TaskWaker {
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
            if !self.is_queued.swap(true, Relaxed) {
                execution.ready.borrow_mut().push_back(self.task);
            }
        } else if let Some(session) = self.session.upgrade() {
            session.notify(Notice::ForeignWake(self.run));
        }
    }
}

impl Execution {
    /// Adds a task, which begins after those that are ready. A shield or a group begins at once.
    pub(super) fn spawn(&self, role: Role, owner: Option<Id>, code: Code, site: Site) -> Id {
        let mut state = self.state();
        let id = state.add_promise("task", owner, site);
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
            is_interrupted: false,
        };
        state.tasks.insert(id, task);
        state.pass_interruption(id);
        drop(state);
        if has_begun {
            self.run_task(id);
        } else {
            self.ready.borrow_mut().push_back(id);
        }
        id
    }

    fn must_stop(&self) -> bool {
        self.state().is_dead || self.session.watchdog.is_overdue()
    }

    pub(super) fn run_until_rest(&self) {
        loop {
            self.run_ready();
            if self.must_stop()
                || !(self.handle_given_back() || self.try_conditions() || self.state().end_a_task())
            {
                return;
            }
        }
    }

    fn run_ready(&self) {
        while !self.must_stop() {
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
        drop(state);

        let waker = Waker::from(own.clone());
        while outcome.is_none() && !self.must_stop() {
            match catch(|| code.as_mut().poll(&mut Context::from_waker(&waker))) {
                Err(panic) => self.hold_for_panic(panic),
                Ok(Poll::Ready(ended)) => outcome = Some(ended),
                Ok(Poll::Pending) if id == MAIN && self.state().next.is_some() => {
                    outcome = Some(Ok(Json::default()))
                }
                Ok(Poll::Pending) => {
                    let Some((_, due)) = self.state().due.pop_first() else { break };
                    // The wake is only for combinators. This loop polls the task, so it must not enter the queue.
                    let was_queued = own.is_queued.swap(true, Relaxed);
                    self.state().grant(due);
                    own.is_queued.store(was_queued, Relaxed);
                }
            }
        }
        let code = Some(code).filter(|_| outcome.is_none());

        let mut state = self.state();
        (state.current, state.due, state.granted) = outer;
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

    fn add_promise(&mut self, kind: &'static str, owner: Option<Id>, site: Site) -> Id {
        self.counter += 1;
        let promise = Promise {
            site,
            kind,
            owner: None,
            operation: 0,
            command: None,
            outcome: None,
            waker: None,
            is_cancelled: false,
            is_detached: false,
            signal: None,
            signal_number: None,
        };
        self.promises.insert(self.counter, promise);
        self.set_owner(self.counter, owner);
        self.counter
    }

    fn set_owner(&mut self, id: Id, owner: Option<Id>) {
        if let Some(earlier) = replace(&mut self.promise(id).owner, owner) {
            self.task(earlier).members.remove(&id);
        }
        if let Some(owner) = owner {
            self.task(owner).members.insert(id);
        }
    }

    /// Yields a promise, and the tasks above it.
    pub fn lineage(&self, id: Id) -> impl Iterator<Item = Id> {
        successors(Some(id), |id| self.promises[id].owner)
    }

    fn grant(&mut self, id: Id) {
        self.granted = Some(id);
        if let Some(waker) = self.promises.get(&id).and_then(|promise| promise.waker.as_ref()) {
            waker.wake_by_ref();
        }
    }

    pub fn settle(&mut self, id: Id, outcome: Outcome) {
        self.set_owner(id, None);
        self.conditions.remove(&id);
        self.counter += 1;
        let (order, promise) = (self.counter, self.promise(id));
        promise.outcome = Some((order, outcome));
        if promise.is_detached {
            self.discard(id);
        } else if let Some(waker) = &promise.waker {
            waker.wake_by_ref();
        }
    }

    /// Removes a promise whose outcome the code will not take.
    fn discard(&mut self, id: Id) {
        if let Some(Promise { outcome: Some((_, Err(error))), kind, site, signal: None, .. }) =
            self.promises.remove(&id)
            && !error.is_cancelled()
        {
            self.warnings
                .push(format!("the {kind} of {site} has failed, and no code has got its error: {error}"));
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
    fn below(&self, id: Id) -> impl Iterator<Item = Id> {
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

    fn is_shield(&self, id: Id) -> bool {
        self.tasks.get(&id).is_some_and(|task| task.role == Role::Shield)
    }

    /// Cancels a pending promise and all below it, in the order of their calls.
    pub fn cancel_tree(&mut self, id: Id, reason: &str) {
        let text = if id == MAIN { "the run was cancelled" } else { "the call was cancelled" };
        self.cancel_with(
            id,
            &Failure::new(kind::CANCELLED, if reason.is_empty() { text } else { reason }),
            reason,
        );
    }

    fn cancel_with(&mut self, id: Id, cancellation: &Failure, reason: &str) {
        for id in self.below(id).chain([id]).filter(|&id| !self.is_shield(id)).collect::<BTreeSet<_>>() {
            self.promise(id).is_cancelled = true;
            if let Some(task) = self.tasks.get_mut(&id) {
                (task.cancellation, task.is_interrupted) = (Some(cancellation.clone()), true);
            } else {
                self.withdraw(id, reason);
                self.settle(id, Err(cancellation.clone()));
            }
        }
    }

    fn can_cancel(&self, id: Id) -> bool {
        self.promises.get(&id).is_some_and(|one| one.outcome.is_none() && !one.is_cancelled)
            && !self.is_shield(id)
    }

    /// Cancels a promise if its task has a cancellation that no call has returned yet.
    fn pass_interruption(&mut self, id: Id) {
        let owner = self.promises[&id].owner.map(|owner| &self.tasks[&owner]);
        if let Some(Task { is_interrupted: true, cancellation: Some(cancellation), .. }) = owner
            && self.can_cancel(id)
        {
            self.cancel_with(id, &cancellation.clone(), "");
        }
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
        self.messages.running.remove(&id);
        self.settle(id, outcome);
    }

    pub fn has_returned(&self) -> bool {
        self.current != Some(MAIN) && self.tasks[&MAIN].code.is_none()
    }
}

/// The untyped part of each future that the context returns. Dropping it cancels its promise.
pub(super) struct Handle {
    pub execution: Rc<Execution>,
    pub site: Site,
    /// Without a promise, as in a run that is held, the future never ends.
    id: Option<Id>,
    /// Dropping the handle leaves the promise alone.
    pub is_detached: bool,
}

impl Handle {
    /// Adds a promise, and lets a function begin it unless a cancellation fails it at once.
    pub fn new(
        execution: Rc<Execution>,
        kind: &'static str,
        site: Site,
        begin: impl FnOnce(&mut State, Id),
    ) -> Self {
        let mut state = execution.state();
        let id = state.actor(site).map(|owner| state.add_promise(kind, Some(owner), site));
        if let Some(id) = id {
            state.pass_interruption(id);
            if state.can_cancel(id) {
                begin(&mut state, id);
            }
        }
        drop(state);
        Self { execution, site, id, is_detached: false }
    }

    pub fn of_task(execution: Rc<Execution>, role: Role, code: Code, site: Site) -> Self {
        let owner = execution.state().actor(site);
        let id = owner.map(|owner| execution.spawn(role, Some(owner), code, site));
        Self { execution, site, id, is_detached: role == Role::Shield }
    }

    /// Calls a function with the promise, if it still exists and the code may change it.
    fn act<T>(&self, action: impl FnOnce(&mut State, Id, Id) -> T) -> Option<T> {
        let mut state = self.execution.state();
        let id = self.id.filter(|id| state.promises.contains_key(id))?;
        let actor = state.actor(self.site)?;
        Some(action(&mut state, id, actor))
    }

    /// Adds an option to the command, which the host gets only at the end of the turn.
    pub fn amend(&self, name: &'static str, value: Field) {
        self.act(|state, id, _| match state.promises[&id].command {
            Some((turn, index)) if turn == state.turns => state.commands[index].set(name.into(), value),
            Some(_) => state.refuse(
                "a change to the options of an operation that began before an earlier await,",
                self.site,
            ),
            None => {}
        });
    }

    /// Returns the host's ID of the operation, or the error that has kept it from beginning.
    pub fn operation(&self) -> Result<u64, Failure> {
        match self.id.and_then(|id| {
            self.execution.state().promises.get(&id).map(|one| (one.operation, one.outcome.clone()))
        }) {
            Some((0, Some((_, Err(error))))) => Err(error),
            other => Ok(other.map_or(0, |(operation, _)| operation)),
        }
    }

    pub fn is_finished(&self) -> bool {
        self.id.is_some_and(|id| {
            self.execution.state().promises.get(&id).is_none_or(|one| one.outcome.is_some())
        })
    }

    pub fn cancel(&self) {
        self.act(
            |state, id, _| if state.can_cancel(id) { state.cancel_tree(id, "") } else { state.give_back(id) },
        );
    }

    pub fn poll(&self, cx: &Context) -> Poll<Outcome> {
        if !current().is_some_and(|one| Rc::ptr_eq(&one, &self.execution)) {
            panic!("the future of {} belongs to another run", self.site);
        }
        let outcome = self.act(|state, id, actor| {
            let promise = state.promise(id);
            promise.waker = Some(cx.waker().clone());
            if promise.outcome.is_none()
                && promise.owner != Some(actor)
                && state.lineage(actor).all(|above| above != id)
            {
                state.set_owner(id, Some(actor));
            }
            state.pass_interruption(id);
            let (order, _) = *state.promise(id).outcome.as_ref()?;
            if state.granted != Some(id) {
                state.due.insert(order, id);
                return None;
            }
            let promise = state.promises.remove(&id)?;
            let (_, outcome) = promise.outcome?;
            if promise.is_cancelled && outcome.as_ref().is_err_and(Failure::is_cancelled) {
                state.task(actor).is_interrupted = false;
            }
            Some(outcome)
        });
        if outcome.is_none() {
            self.execution
                .refuse("an await of a future that has already returned its outcome, and began", self.site);
        }
        outcome.flatten().map_or(Poll::Pending, Poll::Ready)
    }

    /// Reports whether a condition may test its predicate now. Otherwise it may ask for that.
    pub fn take_grant(&self, asks: bool) -> bool {
        let is_granted = self.act(|state, id, _| {
            let is_granted = state.granted.take_if(|granted| *granted == id).is_some();
            if asks && !is_granted {
                state.due.insert(id, id);
            }
            is_granted
        });
        is_granted == Some(true)
    }

    /// Cancels the promise unless it is detached, and gives up its outcome.
    pub fn release(&self) {
        self.act(|state, id, _| {
            let Promise { kind, site, is_cancelled, .. } = state.promises[&id];
            let goes_on = self.is_detached || kind == "child" && state.next.is_some();
            let has_effects = !matches!(kind, "sleep" | "wait" | "condition" | "child_started");
            if has_effects && !goes_on && !is_cancelled && state.promise(id).waker.is_none() {
                state.warnings.push(format!(
                    "the {kind} of {site} was never awaited. It began at its call, and dropping it cancels what \
                     is left of it; await it, or call `detach` or `cancel`"
                ));
            }
            let promise = state.promise(id);
            promise.waker = None;
            if promise.outcome.is_some() {
                state.give_back(id);
                return state.discard(id);
            }
            promise.is_detached = true;
            if !goes_on && state.can_cancel(id) {
                state.cancel_tree(id, "");
            }
        });
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.release();
    }
}

impl State {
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
