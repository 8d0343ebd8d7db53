//! Connects a future of workflow code to its promise.

use super::execution::{Execution, Outcome, Site, State, current};
use super::polls::Plan;
use super::scheduler::{Id, Promise, Role};
use crate::Failure;
use crate::fields::Field;
use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::task::{Context, Poll};

/// The untyped part of each future that the context returns. Dropping it cancels its promise.
pub(super) struct Handle {
    pub execution: Rc<Execution>,
    pub site: Site,
    /// Without a promise, as in a run that is held, the future never ends.
    id: Option<Id>,
    /// Dropping the handle leaves the promise alone.
    pub is_detached: bool,
    /// What [`Self::operation`] returns once the code has taken the outcome.
    ended: OnceCell<Result<u64, Failure>>,
    /// The outcome that the code has taken is that of a cancellation.
    was_cancelled: Cell<bool>,
}

impl Promise {
    fn operation(&self) -> Result<u64, Failure> {
        match &self.outcome {
            Some((_, Err(error))) if self.operation == 0 => Err(error.clone()),
            _ => Ok(self.operation),
        }
    }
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
        Self {
            execution,
            site,
            id,
            is_detached: false,
            ended: OnceCell::new(),
            was_cancelled: Cell::new(false),
        }
    }

    /// Adds a promise that begins once the code awaits or starts it.
    pub fn planned(execution: Rc<Execution>, plan: Plan, site: Site) -> Self {
        let is_shield = matches!(plan, Plan::Task(Role::Shield, _));
        let mut handle = Self {
            execution,
            site,
            id: None,
            is_detached: is_shield,
            ended: OnceCell::new(),
            was_cancelled: Cell::new(false),
        };
        let Some(actor) = handle.execution.state().actor(site) else { return handle };
        let mut state = handle.execution.state();
        let kind = if let Plan::Command(command, _) = &plan { command.tag } else { "task" };
        let id = *handle.id.insert(state.add_promise(kind, None, site));
        state.plans.insert(id, plan);
        if kind == "sleep" {
            state.polls.wanted.insert(id); // As in tokio, a timer counts from its call.
        }
        // The cancellation must reach this call, even if another branch takes it before the task waits.
        let fails = !is_shield && state.interrupted.contains_key(&actor);
        drop(state);
        if fails {
            handle.execution.begin_plan(id, actor);
        }
        handle
    }

    /// Begins the promise now, unless it has begun.
    pub fn start(&self) {
        if let Some((id, actor)) = self.act(|_, id, actor| (id, actor)) {
            self.execution.begin_plan(id, actor);
        }
    }

    /// Calls a function with the promise, if it still exists and the code may change it.
    pub fn act<T>(&self, action: impl FnOnce(&mut State, Id, Id) -> T) -> Option<T> {
        let mut state = self.execution.state();
        let id = self.id.filter(|id| state.promises.contains_key(id))?;
        let actor = state.actor(self.site)?;
        Some(action(&mut state, id, actor))
    }

    /// Adds an option to the command, which the host gets only at the end of the turn.
    pub fn amend(&self, name: &'static str, value: Field) {
        self.act(|state, id, _| {
            let command = match (state.promises[&id].command, state.plans.get_mut(&id)) {
                (Some((turn, index)), _) if turn == state.turns => &mut state.commands[index],
                (Some(_), _) => {
                    let mistake =
                        "a change to the options of an operation that began before an earlier await,";
                    return state.refuse(mistake, self.site);
                }
                (None, Some(Plan::Command(command, _))) => command,
                (None, _) => return,
            };
            match name {
                "pool" if command.get("pool").is_none() => state.refuse(
                    "a step with a function and a pool, although only `ctx.remote` can use a pool,",
                    self.site,
                ),
                _ => command.set(name.into(), value),
            }
        });
    }

    /// Starts the operation, and returns the host's ID for it, or the error that has kept it from beginning.
    pub fn operation(&self) -> Result<u64, Failure> {
        self.start();
        let pending = self.id.and_then(|id| self.execution.state().promises.get(&id).map(Promise::operation));
        pending.or_else(|| self.ended.get().cloned()).unwrap_or(Ok(0))
    }

    pub fn is_cancelled(&self) -> bool {
        let state = self.execution.state();
        let promise = self.id.and_then(|id| state.promises.get(&id));
        promise.map_or(self.was_cancelled.get(), |one| one.cancelled_at.is_some())
    }

    pub fn is_finished(&self) -> bool {
        let (Some(id), mut state) = (self.id, self.execution.state()) else { return false };
        let is_finished = state.promises.get(&id).is_none_or(|one| one.outcome.is_some());
        if !is_finished && state.plans.contains_key(&id) && !state.polls.will_begin(id) {
            let mistake =
                "a call of `is_finished` on a future that has not begun; add `.start()` to the call";
            state.refuse(mistake, self.site);
        }
        is_finished
    }

    /// Reports whether it had no outcome yet.
    pub fn cancel(&self) -> bool {
        self.act(|state, id, _| {
            let is_pending = state.promises[&id].outcome.is_none();
            if state.can_cancel(id) {
                state.cancel_tree(id, "")
            } else {
                state.give_back(id)
            }
            is_pending
        }) == Some(true)
    }

    pub fn poll(&self, cx: &Context) -> Poll<Outcome> {
        if !current().is_some_and(|one| Rc::ptr_eq(&one, &self.execution)) {
            panic!("the future of {} belongs to another run", self.site);
        }
        let outcome = self.act(|state, id, actor| {
            let earlier = state.promise(id).waker.replace(cx.waker().clone());
            if !state.plans.contains_key(&id) {
                // A future that several tasks share polls its promises with one waker of its own.
                state.adopt(id, actor, earlier.is_some_and(|waker| waker.data() == cx.waker().data()));
                state.pass_interruption(id);
            }
            if state.races.holds_back(id) {
                return None;
            }
            let order = state.promise(id).outcome.as_ref().map(|(order, _)| *order);
            let Some(order) = order.filter(|_| state.granted == Some(id) || state.is_first(id)) else {
                state.due.extend(order.map(|order| (order, id)));
                state.note_pending(id);
                return None;
            };
            state.due.remove(&order);
            if state.hold_back(&self.execution, id, actor) {
                return None;
            }
            state.note_ready();
            state.polls.taken = Some(order);
            let promise = state.remove(id)?;
            state.cancel_catch_ups(actor, &promise);
            _ = self.ended.set(promise.operation());
            self.was_cancelled.set(promise.cancelled_at.is_some());
            let (_, outcome) = promise.outcome?;
            let is_cancellation = outcome.as_ref().is_err_and(Failure::is_cancelled);
            state.note_outcome(id, actor, cx.waker(), is_cancellation);
            // An earlier cancellation of only this promise says nothing of the task's own.
            if is_cancellation && promise.cancelled_at.as_ref() >= state.interrupted.get(&actor) {
                state.interrupted.remove(&actor);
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
        let plan = self.id.and_then(|id| self.execution.state().plans.remove(&id));
        self.act(|state, id, _| {
            let Some(plan) = &plan else { return state.release(id, self.is_detached) };
            state.note_dropped_wait(id, plan);
            state.give_back(id);
            state.remove(id);
        });
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.release();
    }
}
