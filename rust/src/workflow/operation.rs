//! The futures that [`Ctx`] returns. Their methods set options, and belong right after the call.
//!
//! An operation begins when you await it, or when you call `start` or `detach`. Only a sleep counts from its
//! call. Dropping an operation cancels it. Operations work with `join!`, `select!` and the combinators of
//! `futures`. If several have an outcome, the one with the earliest outcome is ready first.

use super::Ctx;
use super::execution::{Execution, Site};
use super::handle::Handle;
use super::polls::Plan;
use super::scheduler::{MAIN, Role};
use crate::fields::{Field, Fields, Json};
use crate::options::Retry;
use crate::{Error, Failure, Payload, Result, Signal, kind, outgoing, values};
use std::cell::Cell;
use std::marker::PhantomData;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

impl Handle {
    fn poll_as<T: Payload>(&self, cx: &Context) -> Poll<Result<T>> {
        let json = ready!(self.poll(cx)).map_err(Error)?;
        let value = self.execution.read(&json, "the type of a recorded result", self.site);
        value.map_or(Poll::Pending, |value| Poll::Ready(Ok(value)))
    }
}

macro_rules! controls {
    () => {
        /// Begins it now, so that it goes on while you await something else.
        pub fn start(self) -> Self {
            self.handle.start();
            self
        }

        /// Cancels it unless it has ended, as dropping it does. You can still await its outcome.
        pub fn cancel(&self) {
            self.handle.cancel();
        }

        /// Reports whether it has an outcome, so that an await would not wait. It must have begun.
        pub fn is_finished(&self) -> bool {
            self.handle.is_finished()
        }
    };
    (detach) => {
        controls!();

        /// Begins it, and lets it go on without this future. A cancellation of the caller still reaches it,
        /// unless it is a child, for which only the close policy applies.
        pub fn detach(mut self) {
            self.handle.start();
            self.handle.is_detached = true;
        }
    };
}

macro_rules! operations {
    ($($(#[$doc:meta])+ $kind:ident<T $(= $default:ty)?> $($detach:ident)?;)+) => {$(
        $(#[$doc])+
        #[must_use = "await or detach an operation, because dropping it cancels it"]
        pub struct $kind<T $(= $default)?> {
            handle: Handle,
            output: PhantomData<fn() -> T>,
        }

        impl<T> $kind<T> {
            pub(super) fn new(handle: Handle) -> Self {
                Self { handle, output: PhantomData }
            }

            controls!($($detach)?);
        }

        opaque_debug!($kind<T>);

        impl<T: Payload> Future for $kind<T> {
            type Output = Result<T>;

            fn poll(self: Pin<&mut Self>, cx: &mut Context) -> Poll<Result<T>> {
                self.handle.poll_as(cx)
            }
        }
    )+};
}

operations! {
    /// A sleep, a message to another run, or the wait of [`StepCall::outcome`].
    Operation<T = ()> detach;
    /// The call of a step. By default it has one attempt and no time limit.
    ///
    /// A cancelled step may still have its effect. Put one that needs cleanup into [`Ctx::shield`], or await
    /// its [`outcome`](Self::outcome).
    StepCall<T> detach;
    /// The wait for the value of a completion token.
    Completion<T> detach;
    /// The wait for a signal.
    Wait<T>;
    /// A run that workflow code has started. It fails with a [`kind::WORKFLOW`] or a [`kind::START`].
    ///
    /// Dropping it cancels the child, unless its close policy is `Abandon` or the parent continues as new.
    Child<T> detach;
}

macro_rules! step_options {
    ($($kind:ident),+) => {$(
        impl<T> $kind<T> {
            pub(crate) fn option(self, name: &'static str, value: impl Into<Field>) -> Self {
                self.handle.amend(name, value.into());
                self
            }
        }
    )+};
}
step_options!(StepCall, Completion);

impl<T> StepCall<T> {
    /// Sets the number of attempts, including the first. `None` means no limit.
    pub fn attempts(self, attempts: impl Into<Option<u32>>) -> Self {
        self.retry(Retry::new(attempts))
    }

    /// Like an await, but for a cancelled step it waits until the function has really ended.
    ///
    /// It gives the function's result or error, or [`kind::STEP_CANCELLED`] if the function has not finished.
    /// That does not prove that the step had no effect. To await the step first, write `(&mut call).await`.
    #[track_caller]
    pub fn outcome(self) -> Operation<T> {
        let execution = &self.handle.execution;
        if !self.handle.is_cancelled() {
            return Operation::new(self.handle);
        }
        let command = self.handle.operation().map(outgoing::outcome_command);
        let unbegun = |_| Failure::new(kind::STEP_CANCELLED, "the step was cancelled before it began");
        Operation::new(Ctx::<()>::of(execution).plan(command.map_err(unbegun), None))
    }
}

impl<T: Payload> Wait<T> {
    /// Gives `None` after a time. With zero, the wait only takes a signal that is already there.
    pub fn timeout(self, timeout: Duration) -> TimedWait<T> {
        self.handle.amend("timeout", timeout.into());
        TimedWait { handle: self.handle, output: PhantomData }
    }
}

/// The wait for a signal, which gives `None` at its timeout.
#[must_use = "await or detach an operation, because dropping it cancels it"]
pub struct TimedWait<T> {
    handle: Handle,
    output: PhantomData<fn() -> T>,
}

impl<T> TimedWait<T> {
    controls!();
}

impl<T: Payload> Future for TimedWait<T> {
    type Output = Result<Option<T>>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context) -> Poll<Self::Output> {
        match ready!(self.handle.poll_as(cx)) {
            Err(error) if error.kind() == kind::TIMEOUT => Poll::Ready(Ok(None)),
            outcome => Poll::Ready(outcome.map(Some)),
        }
    }
}

impl<T> Child<T> {
    /// Starts the child, and returns a future that waits until the start is durable.
    #[track_caller]
    pub fn started(&self) -> Operation {
        self.call(self.handle.operation().map(outgoing::child_started_command))
    }

    /// Starts the child, and returns a future that sends it a signal.
    #[track_caller]
    pub fn signal<V: Payload>(&self, signal: Signal<V>, value: &V) -> Operation {
        let command = outgoing::send_command(signal.name());
        let encode = || Ctx::<()>::of(&self.handle.execution).encode_call(value, values::encode);
        self.call(self.handle.operation().and_then(|child| Ok(command.child(child).value(encode()?))))
    }

    #[track_caller]
    fn call(&self, command: Result<Fields, Failure>) -> Operation {
        Operation::new(Ctx::<()>::of(&self.handle.execution).plan(command, None))
    }

    pub(crate) fn option(self, name: &'static str, value: impl Into<Field>) -> Self {
        let options = Fields::one(name, value);
        if let Some(policy) = options.text_of("close_policy") {
            self.handle.act(|state, id, _| state.promise(id).is_abandoned = policy == "abandon");
        }
        self.handle.amend("options", options.into());
        self
    }
}

/// A task or a shield of workflow code.
///
/// A cancelled task is not dropped: its operations fail, and it can clean up. Nothing cancels a shield
/// that has begun.
#[must_use = "await or detach a task, because dropping it cancels it"]
pub struct Task<T> {
    pub(super) handle: Handle,
    value: Rc<Cell<Option<T>>>,
}

impl<T: 'static> Task<T> {
    pub(super) fn new(
        execution: Rc<Execution>,
        role: Role,
        code: impl Future<Output = Result<T>> + 'static,
        site: Site,
    ) -> Self {
        let value = Rc::new(Cell::new(None));
        let slot = value.clone();
        let code = Box::pin(async move {
            slot.set(Some(code.await?));
            Ok(Json::default())
        });
        Self { handle: Handle::planned(execution, Plan::Task(role, code), site), value }
    }

    controls!(detach);
}

impl<T> Future for Task<T> {
    type Output = Result<T>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context) -> Poll<Result<T>> {
        self.handle
            .poll(cx)
            .map_ok(|_| self.value.take().expect("a task that succeeds leaves its value"))
            .map_err(Error)
    }
}

/// The wait for a predicate. The predicate still holds when the await returns.
#[must_use = "a condition does nothing unless you await it"]
pub struct Condition<'a> {
    handle: Handle,
    predicate: Box<dyn Fn() -> bool + 'a>,
    /// What the predicate said last.
    holds: bool,
}

impl<'a> Condition<'a> {
    pub(super) fn new(execution: Rc<Execution>, predicate: Box<dyn Fn() -> bool + 'a>, site: Site) -> Self {
        let handle = Handle::new(execution, "condition", site, |state, id| _ = state.conditions.insert(id));
        let mut condition = Self { handle, predicate, holds: false };
        condition.test();
        condition
    }

    fn test(&mut self) -> bool {
        let execution = &self.handle.execution;
        let task = execution.state().current.take();
        self.holds = (self.predicate)();
        execution.state().current = task;
        self.holds
    }

    /// Gives false if the predicate does not hold within a time.
    pub fn timeout(mut self, timeout: Duration) -> impl Future<Output = Result<bool>> + Unpin + 'a {
        let begin_timer = move |own: &Self| {
            let command = outgoing::sleep_command().name("condition").duration(timeout);
            let (execution, site) = (own.handle.execution.clone(), own.handle.site);
            (!own.holds).then(|| Handle::planned(execution, Plan::Command(command, None), site))
        };
        let mut timer = begin_timer(&self);
        std::future::poll_fn(move |cx| {
            if let Poll::Ready(outcome) = Pin::new(&mut self).poll(cx) {
                timer = None;
                return Poll::Ready(outcome.map(|()| true));
            }
            timer = timer.take().or_else(|| begin_timer(&self));
            let outcome = ready!(timer.as_ref().map_or(Poll::Pending, |timer| timer.poll_as(cx)));
            self.handle.release();
            Poll::Ready(outcome.map(|()| self.test()))
        })
    }
}

impl Future for Condition<'_> {
    type Output = Result<()>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context) -> Poll<Result<()>> {
        let cancellation = self.handle.poll_as(cx);
        if !self.handle.is_finished() && self.handle.take_grant(self.holds) && self.test() {
            self.handle.execution.state().note_ready();
            self.handle.release();
            return Poll::Ready(Ok(()));
        }
        cancellation
    }
}

/// The end of a run that continues as new. Awaiting it never returns.
#[must_use = "the run continues as new only when you await this"]
pub struct ContinueAsNew<T> {
    execution: Rc<Execution>,
    command: Option<Fields>,
    site: Site,
    output: PhantomData<fn() -> T>,
}

impl<T> ContinueAsNew<T> {
    pub(super) fn new(execution: Rc<Execution>, command: Fields, site: Site) -> Self {
        Self { execution, command: Some(command), site, output: PhantomData }
    }

    /// Chooses the version of the next run.
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.command = self.command.take().map(|command| command.version(version.into()));
        self
    }
}

impl<T> Future for ContinueAsNew<T> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, _: &mut Context) -> Poll<Result<T>> {
        let Some(command) = self.command.take() else { return Poll::Pending };
        let mut state = self.execution.state();
        if state.current != Some(MAIN) {
            let mistake = "a continuation in a task, a shield or a handler, which cannot end the run; let it \
                           return the next input, and write `ctx.continue_as_new(FLOW, &task.await?).await` in \
                           the workflow's own function, instead of the call";
            state.refuse(mistake, self.site);
        } else if state.next.replace(command).is_some() {
            state.refuse("a second continuation", self.site);
        }
        if !state.messages.running.is_empty() {
            state.warnings.push(("handlers-at-continue", format!(
                "handlers still run at the continuation of {}, and the next input lacks what they change; \
                 first call `ctx.defer_updates()` and await `ctx.condition(|| ctx.handlers_done())`",
                self.site
            )));
        }
        state.give(outgoing::defer_updates_command(), self.site);
        Poll::Pending
    }
}

impl<T> Drop for ContinueAsNew<T> {
    fn drop(&mut self) {
        if self.command.is_some() && !std::thread::panicking() {
            self.execution.refuse("a call of `continue_as_new` without awaiting it", self.site);
        }
    }
}

opaque_debug!(TimedWait<T>, Task<T>, Condition<'a>, ContinueAsNew<T>);
