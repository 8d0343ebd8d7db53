//! Signals, queries and updates within a run.

use super::Ctx;
use super::execution::{Code, Execution, Outcome, Site, State, code_of};
use super::operation::{Operation, Wait};
use super::polls::Plan;
use super::scheduler::{Id, MAIN, Promise, Role};
use crate::diagnostics::catch;
use crate::fields::{Fields, Json};
use crate::incoming::Event;
use crate::step::check_input;
use crate::values::{self, Check, Refuses};
use crate::{Failure, Payload, Query, Result, Signal, Update, kind, outgoing};
use std::any::TypeId;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::panic::Location;
use std::rc::Rc;

type Handler = Rc<dyn Fn(Json) -> Code>;
type Reader = Rc<dyn Fn(&Json) -> Outcome>;

#[derive(Default)]
pub(super) struct Messages {
    /// Both maps have the type of an event and the name of its message as their key.
    handlers: BTreeMap<(String, String), (Handler, Site)>,
    readers: BTreeMap<(String, String), Reader>,
    /// These let the host keep a signal of the wrong type unread, so that it holds no run.
    checks: Vec<(TypeId, Check)>,
    /// By number, the name and the value of each signal that a wait has got and the code has not.
    given_back: BTreeMap<u64, (String, Json)>,
    /// By name, the command of each wait that the code has dropped in this turn before it could begin.
    dropped_waits: BTreeMap<String, (Fields, Site)>,
    /// The names of such waits, until a later wait gets a signal.
    passed_over: BTreeSet<String>,
    /// The waits that have taken a signal from `given_back` at their call, and may never be awaited.
    claims: BTreeSet<Id>,
    /// The waits that have got a signal, which the code may not have read yet, each with its task.
    served: BTreeMap<Id, Option<Id>>,
    /// The tasks of the running handlers.
    pub running: BTreeSet<Id>,
}

impl<S: 'static> Ctx<S> {
    /// Waits for the next value of a signal. A wait that is dropped leaves its signal to the next reader.
    #[track_caller]
    pub fn wait_for<T: Payload>(&self, signal: Signal<T>) -> Wait<T> {
        let schema = self.execution().state().schema_of::<T>();
        let handle = self.plan(Ok(outgoing::wait_command(signal.name()).schema(schema)), None);
        handle.act(|state, id, _| state.plan_wait(id, signal.name()));
        Wait::new(handle)
    }

    /// Calls a handler for each value of a signal, in a task of its own. The host logs the handler's
    /// error, and holds the run if that follows the failure of a step. The handler gets buffered signals
    /// once the caller waits.
    #[track_caller]
    pub fn on_signal<T: Payload>(&self, signal: Signal<T>, handler: impl AsyncFn(T) -> Result<()> + 'static) {
        let schema = self.execution().state().schema_of::<T>();
        if self.give(outgoing::on_signal_command(signal.name()).schema(schema)) {
            self.add_handler("signal", signal.name(), handler);
        }
    }

    /// Has a function answer a query. The function must not change anything.
    #[track_caller]
    pub fn on_query<I: Payload, O: Payload>(
        &self,
        query: Query<I, O>,
        handler: impl Fn(I) -> Result<O> + 'static,
    ) {
        if self.give(outgoing::on_query_command(query.name())) {
            self.add_reader(
                "query",
                query.name(),
                Rc::new(move |input| {
                    values::encode(&handler(values::decode(input)?)?, &crate::reporter::Caller)
                }),
            );
        }
    }

    /// Calls a handler for each update, in a task of its own. The handler's error fails only the update.
    #[track_caller]
    pub fn on_update<I: Payload, O: Payload>(
        &self,
        update: Update<I, O>,
        handler: impl AsyncFn(I) -> Result<O> + 'static,
    ) {
        self.on_validated_update(update, |_| Ok(()), handler);
    }

    /// Like [`Self::on_update`], but first calls a validator, which must not change anything. Its error
    /// rejects the update, which then leaves no trace in the journal.
    #[track_caller]
    pub fn on_validated_update<I: Payload, O: Payload>(
        &self,
        update: Update<I, O>,
        validator: impl Fn(&I) -> Result<()> + 'static,
        handler: impl AsyncFn(I) -> Result<O> + 'static,
    ) {
        if self.give(outgoing::on_update_command(update.name()).validates(true)) {
            let reader =
                move |input: &Json| Ok(validator(&values::decode(input)?).map(|()| Json::default())?);
            self.add_reader("validate", update.name(), Rc::new(reader));
            self.add_handler("update", update.name(), handler);
        }
    }

    /// Sends a signal to the newest run of another ID.
    #[track_caller]
    pub fn signal<T: Payload>(&self, id: &str, signal: Signal<T>, value: &T) -> Operation {
        let command = self
            .encode_call(value, values::encode)
            .map(|value| outgoing::send_command(signal.name()).value(value).workflow_id(id));
        Operation::new(self.plan(command, None))
    }

    /// Leaves further updates to the next run, ahead of [`Self::continue_as_new`].
    #[track_caller]
    pub fn defer_updates(&self) {
        self.give(outgoing::defer_updates_command());
    }

    /// Reports whether no handler of a signal or an update is running. Use it in [`Self::condition`].
    #[track_caller]
    pub fn handlers_done(&self) -> bool {
        let execution = self.execution();
        let state = execution.state();
        state.messages.running.is_empty() && state.next_for_handler().is_none()
    }

    #[track_caller]
    fn add_handler<I: Payload, O: Payload>(
        &self,
        event: &str,
        name: &str,
        function: impl AsyncFn(I) -> Result<O> + 'static,
    ) {
        let (function, site) = (Rc::new(function), Location::caller());
        let handler: Handler = Rc::new(move |input| {
            let function = function.clone();
            code_of(async move |_: Ctx, input| function(input).await, input, site)
        });
        // The earlier handler is dropped after the state's borrow has ended.
        let _earlier =
            self.execution().state().messages.handlers.insert((event.into(), name.into()), (handler, site));
    }

    #[track_caller]
    fn add_reader(&self, event: &str, name: &str, reader: Reader) {
        let _earlier = self.execution().state().messages.readers.insert((event.into(), name.into()), reader);
    }
}

impl Execution {
    /// Answers a query, a validation or the check of a signal.
    pub(super) fn answer(&self, event: &Event) {
        let outcome = catch(|| {
            if event.step != 0 {
                let code = self.step_call(event.step).map(|(code, _)| code);
                let checked = code.map_or(Ok(()), |code| check_input(&code, event.value.clone()));
                return checked.map(|()| Json::default());
            }
            if event.r#type == "check" {
                let (_, check) = self.state().messages.checks[event.schema as usize - 1];
                // A signal that the run has once left unread must stay so on replay.
                let refuses = if event.passed_over { Refuses::Renames } else { self.refuses() };
                return check(&event.value, refuses).map(|()| Json::default());
            }
            let reader = self.state().messages.readers[&(event.r#type.clone(), event.name.clone())].clone();
            reader(&event.value)
        });
        if !self.woken.borrow().is_empty() {
            // The host fails the call, and replays the run to undo the change.
            self.hold_near("a query or a validator that wakes a task");
            return;
        }
        let mut state = self.state();
        let violation = state
            .mistake
            .take()
            .map(|text| Failure::new(kind::READ_ONLY_VIOLATION, format!("the code has made {text}")));
        state.commands.push(outgoing::answer_command().outcome(violation.map_or(outcome.flatten(), Err)));
    }

    pub(super) fn call_handler(&self, event: Event) {
        let (mut state, is_update) = (self.state(), event.r#type == "update");
        if !is_update && state.next.is_some() {
            // The next run's input would lack the handler's effect.
            return state
                .commands
                .extend([outgoing::unread_command(event.number), outgoing::handled_command(event.handler)]);
        }
        drop(state);
        self.spawn_handler(
            Role::Handler { number: event.handler, is_update },
            (event.r#type, event.name),
            event.value,
        );
    }

    /// Passes one signal that a wait has given back to its handler, and reports whether there was one.
    pub(super) fn handle_given_back(&self) -> bool {
        self.state().revoke_claims();
        let number = self.state().next_for_handler();
        let Some((name, value)) = number.and_then(|number| self.state().messages.given_back.remove(&number))
        else {
            return false;
        };
        self.spawn_handler(Role::LocalHandler, ("signal".into(), name), value);
        true
    }

    fn spawn_handler(&self, role: Role, key: (String, String), value: Json) {
        // The host warns once it knows of the workflow's end. Until then, only the SDK can.
        if key.0 == "signal" && self.state().ending.contains(&MAIN) {
            self.state().warnings.push(("late-signal-handler", format!(
                "the handler of {:?} gets a signal after the workflow has returned, so the result lacks its \
                 effect; to take buffered signals at once, use `wait_for` with a timeout of zero",
                key.1
            )));
        }
        let (handler, site) = self.state().messages.handlers[&key].clone();
        let id = self.spawn(role, (role == Role::LocalHandler).then_some(MAIN), handler(value), site);
        self.state().messages.running.insert(id);
    }
}

impl Fields {
    pub(crate) fn outcome(self, outcome: Outcome) -> Self {
        match outcome {
            Ok(value) => self.value(value),
            Err(error) => self.error(&error),
        }
    }
}

impl State {
    /// Returns the number under which the host may ask whether a signal is a `T`.
    fn schema_of<T: Payload>(&mut self) -> Option<usize> {
        let checks = &mut self.messages.checks;
        if let Some(index) = checks.iter().position(|(of, _)| *of == TypeId::of::<T>()) {
            return Some(index + 1);
        }
        checks.push((TypeId::of::<T>(), values::check_of::<T>()?));
        Some(checks.len())
    }

    fn next_for_handler(&self) -> Option<u64> {
        let Messages { given_back, handlers, .. } = &self.messages;
        let found =
            given_back.iter().find(|(_, (name, _))| handlers.contains_key(&("signal".into(), name.clone())));
        found.filter(|_| self.next.is_none()).map(|(number, _)| *number)
    }

    /// Gives a new wait a signal that is already here, so that its first poll can be ready.
    fn plan_wait(&mut self, id: Id, name: &str) {
        self.promise(id).signal = Some(name.to_owned());
        if self.can_cancel(id) && self.take_given_back(id) {
            self.messages.claims.insert(id);
            if self.messages.passed_over.remove(name) {
                self.prefer(id);
            }
        }
    }

    fn take_given_back(&mut self, id: Id) -> bool {
        let name = self.promises[&id].signal.as_ref().filter(|_| self.next.is_none());
        let earlier = self.messages.given_back.extract_if(.., |_, (other, _)| Some(&*other) == name).next();
        earlier.map(|(number, (_, value))| self.deliver_signal(id, number, value)).is_some()
    }

    /// Gives a wait that begins a signal that is already here, and reports whether there was one.
    pub fn take_unclaimed_signal(&mut self, id: Id) -> bool {
        if self.promises[&id].signal.is_none() {
            return false;
        }
        self.revoke_claims();
        self.take_given_back(id)
    }

    /// Takes their signals back from the waits that the code has not awaited, such as a disabled branch.
    fn revoke_claims(&mut self) {
        for id in take(&mut self.messages.claims) {
            let promise = self.promises.get(&id).filter(|one| one.signal_number.is_some());
            if let Some(rank) = promise.and_then(Promise::rank).filter(|_| self.plans.contains_key(&id)) {
                self.give_back(id);
                self.untaken.remove(&rank);
                self.promise(id).outcome = None;
            }
        }
    }

    /// Notes a wait that has lost a `select!` at once, and so has never asked the host for a signal.
    pub fn note_dropped_wait(&mut self, id: Id, plan: &Plan) {
        if let (Promise { signal: Some(name), site, .. }, Plan::Command(command, _)) =
            (&self.promises[&id], plan)
            && id > self.polls.since
        {
            let command = outgoing::wait_command(name).with("schema", command.get("schema").cloned());
            self.messages.dropped_waits.insert(name.clone(), (command, site));
            self.messages.passed_over.insert(name.clone());
        }
    }

    /// Waits in the place of each such wait, and keeps the signal for the next reader. Otherwise a loop that
    /// always has other work ready would never get that signal.
    pub fn begin_standing_waits(&mut self) {
        for (name, (command, site)) in take(&mut self.messages.dropped_waits) {
            let is_needless = self.tasks[&MAIN].code.is_none()
                || self.pending_wait(&name).is_some()
                || self.messages.given_back.values().any(|(other, _)| *other == name);
            if !is_needless {
                let id = self.add_promise("wait", None, site);
                let promise = self.promise(id);
                (promise.signal, promise.is_detached) = (Some(name), true);
                self.begin(id, command);
            }
        }
    }

    fn pending_wait(&self, name: &str) -> Option<Id> {
        self.operations.values().copied().find(|id| self.promises[id].signal.as_deref() == Some(name))
    }

    pub fn deliver_signal(&mut self, id: Id, number: u64, value: Json) {
        // The next run's input would lack the signal's effect, unless the run has to wait for this code.
        let is_loose = |id| {
            self.tasks.get(&id).is_none_or(|task| {
                task.role == Role::Main
                    || matches!(task.role, Role::Spawned | Role::Group) && task.cancellation.is_none()
            })
        };
        if self.next.is_some() && self.lineage(id).all(is_loose) {
            return self.commands.push(outgoing::unread_command(number));
        }
        self.promise(id).signal_number = Some(number);
        let is_standing = take(&mut self.promise(id).is_detached);
        let owner = self.promises[&id].owner;
        self.settle(id, Ok(value));
        if is_standing {
            self.release(id, false);
        } else {
            self.prefer_if_oldest(id, number);
            self.messages.served.insert(id, owner);
        }
    }

    /// Reports each wait that has an unread signal while its task awaits another wait for that signal.
    pub fn find_forgotten_waits(&mut self) {
        let mut served = take(&mut self.messages.served);
        served.retain(|id, owner| {
            let Some(wait) = self.promises.get(id).filter(|one| one.signal_number.is_some()) else { return false };
            let is_awaited_instead = |other: &Promise| {
                other.signal == wait.signal && other.owner == *owner && other.waker.is_some()
            };
            let is_forgotten =
                self.races.is_on && self.operations.values().any(|other| is_awaited_instead(&self.promises[other]));
            if is_forgotten {
                self.warnings.push(("forgotten-wait", format!(
                    "the wait of {} has taken the signal that the code now awaits with another wait; drop a wait \
                     that has lost a race, or await it again",
                    wait.site
                )));
            }
            !is_forgotten
        });
        self.messages.served = served;
    }

    /// Takes an unread signal from its wait, for the oldest pending wait or else the next reader.
    pub fn give_back(&mut self, id: Id) {
        let promise = self.promise(id);
        let (Some(number), Some(name), Some((_, outcome))) =
            (promise.signal_number.take(), promise.signal.clone(), &mut promise.outcome)
        else {
            return;
        };
        let value = std::mem::replace(outcome, Err(Failure::new(kind::CANCELLED, "the wait was cancelled")))
            .unwrap_or_default();
        if let (Some(other), None) = (self.pending_wait(&name), &self.next) {
            self.withdraw(other, "");
            self.deliver_signal(other, number, value);
        } else {
            self.messages.given_back.insert(number, (name, value));
        }
    }

    /// Passes the signals that waits have taken and the code has not read on to the next run.
    pub fn leave_signals(&mut self) {
        let taken = self.promises.values().filter_map(|promise| promise.signal_number);
        let unread: BTreeSet<_> = taken.chain(self.messages.given_back.keys().copied()).collect();
        if self.next.is_some() {
            self.commands.extend(unread.into_iter().map(outgoing::unread_command));
        }
    }

    pub fn end_handler(&mut self, id: Id, number: u64, outcome: Outcome) {
        let is_cancelled =
            self.task(id).cancellation.is_some() && outcome.as_ref().is_err_and(Failure::is_cancelled);
        let handled = outgoing::handled_command(number);
        self.commands.push(if is_cancelled { handled.cancelled(true) } else { handled.outcome(outcome) });
    }

    /// Cancels a handler together with the others of its kind, as Python does.
    pub fn cancel_handlers(&mut self, event: &Event) {
        let uncancelled = self.messages.running.iter().filter_map(|&id| match self.tasks[&id].role {
            Role::Handler { number, is_update } if self.tasks[&id].cancellation.is_none() => {
                Some((id, number, is_update))
            }
            _ => None,
        });
        let handlers: Vec<_> = uncancelled.collect();
        let Some(&(_, _, kind)) = handlers.iter().find(|(_, number, _)| *number == event.handler) else {
            return;
        };
        for (id, _, _) in handlers.into_iter().filter(|(_, _, other)| *other == kind) {
            self.cancel_tree(id, &event.reason);
        }
    }
}
