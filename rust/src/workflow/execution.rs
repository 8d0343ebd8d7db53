//! One load of a run's code. It turns the host's events into outcomes, and the code's calls into commands.

use super::messages::Messages;
use super::polls::{Plan, Polls, Rank};
use super::races::Races;
use super::scheduler::{Id, MAIN, Promise, Role, Task};
use super::{Ctx, Info};
use crate::diagnostics::{catch, log};
use crate::engine::WorkflowCode;
use crate::fields::{Fields, Json};
use crate::incoming::{Event, HostMessage, Recorded};
use crate::reporter::{LOSSY_VALUE, Reporter, report_to};
use crate::session::Session;
use crate::step::StepCode;
use crate::values::Refuses;
use crate::{Failure, Payload, Result, kind, outgoing, values};
use log::Level;
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::pending;
use std::mem::take;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

pub(crate) type Site = &'static Location<'static>;
pub(crate) type Outcome = Result<Json, Failure>;
/// The untyped future of a task.
pub(crate) type Code = Pin<Box<dyn Future<Output = Outcome>>>;

thread_local!(static CURRENT: RefCell<Option<Rc<Execution>>> = const { RefCell::new(None) });

/// Returns the execution whose code this thread is running.
pub(crate) fn current() -> Option<Rc<Execution>> {
    CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
}

pub(crate) struct Execution {
    /// The host's number for this load.
    pub number: u64,
    pub session: Arc<Session>,
    pub info: Arc<Info>,
    /// The code's newest call of its context, for mistakes that have no line of their own.
    pub last_site: Cell<Site>,
    /// The tasks to poll. Wakers add to it while the state is borrowed.
    pub(super) ready: RefCell<VecDeque<Id>>,
    /// The tasks that the present poll has woken through a channel or a lock, whose order may be random.
    pub(super) woken: RefCell<BTreeSet<Id>>,
    state: RefCell<State>,
}

/// No code of users runs, and none of their futures is dropped, while this is borrowed.
#[derive(Default)]
pub(super) struct State {
    pub turns: u64,
    pub now: i64,
    pub is_replaying: bool,
    pub omits_sites: bool,
    pub needs_sites: bool,
    pub should_continue: bool,
    pub patches: Option<Vec<String>>,
    /// The patches whose last answer was false.
    pub old_branches: BTreeSet<String>,
    pub recorded: Recorded,
    /// The search attributes that the code reads.
    pub search: BTreeMap<String, Json>,
    pub commands: Vec<Fields>,
    /// The code and the text of each diagnostic of the turn.
    pub warnings: Vec<(&'static str, String)>,
    /// The operations of the turn that got a missed cancellation, and may be cleanup.
    pub refused: BTreeSet<String>,

    /// The run is held or evicted.
    pub is_dead: bool,
    /// The turn is that of a query or a validator.
    pub is_answering: bool,
    /// What the code has made that holds the run, or fails the query.
    pub mistake: Option<String>,
    /// That mistake is only a slow turn, which the host tries again.
    is_slow: bool,
    pub panic: Option<Failure>,

    /// The source of IDs, and of the order of outcomes.
    pub counter: u64,
    pub promises: BTreeMap<Id, Promise>,
    pub tasks: BTreeMap<Id, Task>,
    /// The task that is being polled. There is none while code may only read.
    pub current: Option<Id>,
    /// The one promise that may be ready in this poll.
    pub granted: Option<Id>,
    pub polls: Polls,
    /// The work of each promise that has not begun.
    pub plans: BTreeMap<Id, Plan>,
    /// The rank of each outcome that the code has not taken.
    pub untaken: BTreeSet<Rank>,
    /// The tasks with a cancellation that no call has returned, each with the counter at that cancellation.
    pub interrupted: BTreeMap<Id, u64>,
    /// By the order of their outcomes, the promises that the current task wants to have granted.
    pub due: BTreeMap<u64, Id>,
    pub conditions: BTreeSet<Id>,
    /// The tasks whose code has ended, and which may still wait for tasks below them.
    pub ending: Vec<Id>,

    /// The run has format level 7, so a deploy may change the limits of its maps.
    pub accepts_edits: bool,
    /// The run has format level 9.
    refuses_misreads: bool,
    /// An operation, and how many maps have begun while it was the last one.
    pub maps: (u64, u64),
    pub last_operation: u64,
    /// By the host's ID, the promise of each pending operation.
    pub operations: BTreeMap<u64, Id>,
    /// The function of each step, and its input, which the host need not send back.
    pub steps: BTreeMap<u64, (StepCode, Json)>,
    last_delivered: u64,

    pub messages: Messages,
    pub races: Races,
    /// The command `continue`, once the input of the next run is fixed.
    pub next: Option<Fields>,
}

impl Execution {
    /// Loads a run. Its code begins in the first turn.
    pub fn new(session: Arc<Session>, number: u64, begin: &mut Event, workflow: &WorkflowCode) -> Rc<Self> {
        let info = Arc::new(Info::of(begin));
        // The code takes each recorded value from the end of its list.
        begin.recorded.now.reverse();
        begin.recorded.random.reverse();
        begin.recorded.uuid.reverse();
        begin.recorded.search.reverse();
        let (recorded, accepts_edits) = (take(&mut begin.recorded), begin.format_level >= 7);
        let (search, races) = (take(&mut begin.search), Races::new(begin));
        let refuses_misreads = begin.format_level >= 9;
        let state = RefCell::new(State {
            recorded,
            search,
            accepts_edits,
            refuses_misreads,
            races,
            ..State::default()
        });
        let (last_site, ready, woken) = (Cell::new(workflow.site), RefCell::default(), RefCell::default());
        let execution = Rc::new(Self { number, session, info, last_site, ready, woken, state });
        execution.spawn(Role::Main, None, (workflow.run)(take(&mut begin.input)), workflow.site);
        execution
    }

    pub(super) fn state(&self) -> RefMut<'_, State> {
        self.state.borrow_mut()
    }

    /// Reports whether users' code is running, and not the SDK's.
    pub(super) fn is_in_users_code(&self) -> bool {
        self.state.try_borrow().is_ok()
    }

    /// Applies an event, and lets the code run until all of it waits. The error is the text of a hold.
    pub fn play(self: &Rc<Self>, turn: &HostMessage, event: Event) -> Result<Vec<Fields>, String> {
        let is_answering = matches!(&*event.r#type, "check" | "query" | "validate");
        let mut state = self.state();
        state.turns += 1;
        (state.now, state.should_continue, state.is_answering) =
            (turn.now, turn.should_continue, is_answering);
        (state.is_replaying, state.omits_sites) = (turn.replaying, turn.omit_sites);
        state.needs_sites = turn.needs_sites;
        state.patches.clone_from(&turn.patches);
        let is_dead = state.is_dead;
        drop(state);
        if !is_dead {
            self.enter(|| if is_answering { self.answer(&event) } else { self.apply(event) });
        }
        let mut state = self.state();
        if !is_answering {
            state.find_forgotten_waits();
        }
        let (mut commands, warnings) = (take(&mut state.commands), take(&mut state.warnings));
        let refusals = state.take_refusals();
        match (&state.mistake, &state.panic) {
            (Some(mistake), _) => return Err(mistake.clone()),
            (_, Some(panic)) => {
                return Ok([commands, vec![outgoing::fail_command(panic).hold(true)]].concat());
            }
            _ => drop(state),
        }
        if let Some(text) = refusals {
            let code = "refused-after-cancel";
            commands.insert(0, outgoing::diagnostic_command(code, text).subject(code));
        }
        commands
            .splice(..0, warnings.into_iter().map(|(code, text)| outgoing::diagnostic_command(code, text)));
        Ok(commands)
    }

    /// Returns the answer to the newest turn, without its commands or its hold.
    pub fn head(&self) -> Fields {
        outgoing::commands_message(self.number).slow(self.state().is_slow.then_some(true))
    }

    /// Makes this the current execution, for a function that runs users' code.
    fn enter(self: &Rc<Self>, code: impl FnOnce()) {
        CURRENT.set(Some(self.clone()));
        self.session.watchdog.begin_turn(&self.info);
        if let Err(panic) = catch(code) {
            self.hold_for_panic(panic);
        }
        if self.session.watchdog.end_turn() && !self.state().is_answering {
            let mistake = "a turn that has blocked every run; move sleeps, locks, requests and long computations into a step";
            self.state().is_slow = self.hold_near(mistake);
        }
        CURRENT.set(None);
    }

    fn apply(&self, event: Event) {
        self.state().races.note(&event);
        match &*event.r#type {
            "result" => self.state().deliver(event),
            "signal" | "update" => self.call_handler(event),
            "cancel" => self.state().cancel_tree(MAIN, &event.reason),
            "cancel_handler" => self.state().cancel_handlers(&event),
            _ => {}
        }
        self.run_until_rest();
    }

    /// Drops the code. Whatever its destructors ask of the context has no effect.
    pub fn evict(self: &Rc<Self>) {
        let mut state = self.state();
        state.is_dead = true;
        let tasks = take(&mut state.tasks);
        let rest = (take(&mut state.messages), take(&mut state.steps), take(&mut state.plans));
        drop(state);
        self.enter(|| {
            for task in tasks.into_values().rev() {
                _ = catch(|| drop(task));
            }
            drop(rest);
        });
    }

    pub fn turns(&self) -> u64 {
        self.state().turns
    }

    pub fn awaits(&self, operation: u64) -> bool {
        let state = self.state();
        !state.is_dead && state.operations.contains_key(&operation)
    }

    pub fn step_call(&self, operation: u64) -> Option<(StepCode, Json)> {
        self.state().steps.get(&operation).cloned()
    }

    /// Holds the run, or fails its query. The text continues "the code has made".
    pub fn refuse(&self, mistake: &str, site: Site) {
        self.state().refuse(mistake, site);
    }

    /// Holds the run for a mistake whose line is unknown, and reports whether it was still alive.
    pub fn hold_near(&self, mistake: &str) -> bool {
        let mut state = self.state();
        let was_alive = !state.is_dead;
        state.is_answering = false;
        state.refuse(&format!("{mistake}. Its last call of Fusee was"), self.last_site.get());
        was_alive
    }

    pub(super) fn hold_for_panic(&self, panic: Failure) {
        if panic.to_string().contains("context of a Tokio") {
            self.hold_near(&format!("a call of tokio, which only a step may use ({panic})"));
        }
        let mut state = self.state();
        if std::mem::replace(&mut state.is_dead, true) {
            return;
        }
        // Only the workflow's own function can end with the command `fail`.
        match state.current {
            Some(MAIN) => state.panic = Some(panic),
            _ => state.mistake = Some(format!("a panic: {panic}")),
        }
    }

    pub(super) fn is_quiet(&self) -> bool {
        let state = self.state();
        state.is_dead || state.is_replaying && !state.is_answering
    }

    pub(super) fn log(&self, level: Level, text: &dyn std::fmt::Display) {
        if !self.is_quiet() {
            log(level, None, format_args!("run {}/{}: {text}", self.info.id, self.info.ordinal));
        }
    }

    /// Returns a value of the journal, or else holds the run. A replay test also looks for a rename.
    pub(super) fn read<T: Payload>(&self, json: &Json, what: &str, site: Site) -> Option<T> {
        let value = self.require(values::read(json, self.refuses()), what, site)?;
        if self.is_quiet()
            && self.session.setup.open.get("replay").is_some()
            && let Err(why) = values::read::<T>(json, Refuses::Renames)
        {
            self.state()
                .warnings
                .push(("likely-rename", format!("{what} at {site} may have a renamed field: {why}")));
        }
        Some(value)
    }

    /// Returns what this run refuses in a value that it reads.
    pub(super) fn refuses(&self) -> Refuses {
        if self.state().refuses_misreads { Refuses::Misreads } else { Refuses::VaryingDefaults }
    }

    /// Returns a value, or else holds the run.
    pub(super) fn require<T>(&self, value: Result<T, Failure>, what: &str, site: Site) -> Option<T> {
        value.map_err(|problem| self.refuse(&format!("a mistake in {what} ({problem})"), site)).ok()
    }
}

/// Workflow code never gets an error, because a setting must not change a replay.
impl Reporter for Execution {
    fn report_loss(&self, text: &str) -> Result<(), Failure> {
        // The answer to a query has no room for a command.
        if !self.state().is_answering {
            self.state().commands.push(outgoing::diagnostic_command(LOSSY_VALUE, text));
        } else if !self.is_quiet() {
            _ = report_to(Some(&self.session), None, text);
        }
        Ok(())
    }
}

impl State {
    pub fn refuse(&mut self, mistake: &str, site: Site) {
        if !self.is_dead {
            self.mistake.get_or_insert_with(|| format!("{mistake} at {site}"));
            self.is_dead = !self.is_answering;
        }
    }

    /// Returns the current task if the code may change its run now.
    pub fn actor(&mut self, site: Site) -> Option<Id> {
        if self.current.is_none() && !std::thread::panicking() {
            self.refuse("a call that changes the run, in a query, a validator or a predicate", site);
        }
        self.current.filter(|_| !self.is_dead)
    }

    pub fn give(&mut self, command: Fields, site: Site) {
        let is_omitted = self.omits_sites && command.tag == "step";
        let needs_site = self.needs_sites || self.is_replaying && !is_omitted;
        self.commands.push(command.site(needs_site.then(|| site.to_string())));
    }

    fn deliver(&mut self, event: Event) {
        let operation = event.id.number();
        // After an early turn the host may still run this step again, so only the previous code goes.
        self.steps.remove(&std::mem::replace(&mut self.last_delivered, operation));
        let Some(id) = self.operations.remove(&operation) else { return self.end_catch_up(operation) };
        match event.error {
            Some(error) => self.settle(id, Err(Failure::recorded(&error))),
            None if event.timed_out => {
                self.settle(id, Err(Failure::new(kind::TIMEOUT, "the wait has timed out")))
            }
            None if self.promises[&id].signal.is_some() => self.deliver_signal(id, event.number, event.value),
            None => self.settle(id, Ok(event.value)),
        }
    }

    /// Gives the command that reports how the workflow has ended.
    pub fn end_workflow(&mut self, outcome: Outcome) {
        let main = &self.tasks[&MAIN];
        let (is_cancelled, is_interrupted) =
            (main.cancellation.is_some(), self.interrupted.contains_key(&MAIN));
        let end = match (outcome, &self.next) {
            (_, Some(_)) if is_interrupted => outgoing::cancelled_command(),
            (_, Some(next)) => next.clone(),
            (Ok(value), _) => outgoing::return_command().value(value),
            (Err(error), _) if is_cancelled && error.is_cancelled() => outgoing::cancelled_command(),
            (Err(error), _) => outgoing::fail_command(&error),
        };
        if is_cancelled && end.tag == "continue" {
            let text =
                "the workflow has got a cancellation, and has not returned that error, but continues as new";
            self.warnings.push(("ignored-cancellation", text.into()));
        }
        let has_succeeded = matches!(end.tag, "return" | "continue");
        for id in main.members.iter().filter(|id| has_succeeded && self.tasks.contains_key(id)) {
            let text = format!(
                "the workflow ends before its task of {}, whose further work is lost",
                self.promises[id].site
            );
            let is_work = |id| !matches!(self.promises[&id].kind, "sleep" | "wait" | "condition" | "task");
            let code = if self.below(*id).any(is_work) { "unfinished-tasks" } else { "cancelled-tasks" };
            self.warnings.push((code, text));
        }
        self.leave_signals();
        self.commands.push(end);
    }
}

/// Returns the task that calls a workflow or a handler with a recorded input.
pub(crate) fn code_of<S, I: Payload, O: Payload>(
    function: impl AsyncFnOnce(Ctx<S>, I) -> Result<O> + 'static,
    input: Json,
    site: Site,
) -> Code {
    Box::pin(async move {
        let execution = current().expect("only an execution polls its tasks");
        let Some(input) = execution.read(&input, "the type of a recorded input", site) else {
            return pending().await;
        };
        let output = function(Ctx::of(&execution), input).await?;
        Ok(execution.require(values::encode(&output, &*execution), "a result", site).unwrap_or_default())
    })
}
