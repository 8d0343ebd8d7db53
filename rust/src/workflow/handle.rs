//! Connects a future of workflow code to its promise.

use super::execution::{Code, Execution, Outcome, Site, State, current};
use super::scheduler::{Id, Role};
use crate::Failure;
use crate::fields::Field;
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
    pub fn act<T>(&self, action: impl FnOnce(&mut State, Id, Id) -> T) -> Option<T> {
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
            let earlier = state.promise(id).waker.replace(cx.waker().clone());
            // A future that several tasks share polls its promises with one waker of its own.
            state.adopt(id, actor, earlier.is_some_and(|waker| waker.data() == cx.waker().data()));
            state.pass_interruption(id);
            let (order, _) = *state.promise(id).outcome.as_ref()?;
            if state.granted != Some(id) && !state.is_oldest(order) {
                state.due.insert(order, id);
                return None;
            }
            state.due.remove(&order);
            let promise = state.remove(id)?;
            let (_, outcome) = promise.outcome?;
            // An earlier cancellation of only this promise says nothing of the task's own.
            if promise.cancelled_at.as_ref() >= state.interrupted.get(&actor)
                && outcome.as_ref().is_err_and(Failure::is_cancelled)
            {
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
        self.act(|state, id, actor| state.release(id, actor, self.is_detached));
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.release();
    }
}
