//! What workflow code can ask of its run.

use super::execution::{Execution, current};
use super::handle::Handle;
use super::operation::{Child, Completion, Condition, ContinueAsNew, Operation, StepCall};
use super::polls::Plan;
use super::scheduler::MAIN;
use crate::fields::{Fields, Json};
use crate::incoming::{Event, Recorded};
use crate::reporter::Reporter;
use crate::step::{StepCode, step_code};
use crate::{
    CompletionToken, Error, Failure, Payload, RemoteStep, Result, Step, Stream, Timestamp, Workflow,
};
use crate::{outgoing, values};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::marker::PhantomData;
use std::mem::take;
use std::panic::Location;
use std::rc::Rc;
use std::time::{Duration, SystemTime};
use uuid::Uuid;

/// The first argument of a workflow. `S` is the state that its steps share.
///
/// An operation begins when you await it or call its `start`. Dropping its future cancels it.
///
/// The context is `Copy`, so any `move` closure or block can use it. It is not `Send`, so a thread, a
/// tokio task or a step cannot:
///
/// ```compile_fail,E0277
/// fn workflow(ctx: fusee::Ctx) {
///     std::thread::spawn(move || ctx.uuid());
/// }
/// ```
pub struct Ctx<S = ()> {
    run: u64,
    state: PhantomData<*const S>,
}

/// What identifies a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Info {
    /// The workflow ID.
    pub id: String,
    /// The number of the run among those of its ID, from 1.
    pub ordinal: u64,
    /// The name of the workflow.
    pub workflow: String,
    /// The version of the workflow.
    pub version: String,
    /// The headers of the start.
    pub headers: BTreeMap<String, String>,
    /// The schedule that has started the run, if one has.
    pub schedule: Option<ScheduledStart>,
}

/// Why a schedule has started a run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledStart {
    /// The name of the schedule.
    pub name: String,
    /// The time that the run is for. After an outage or in a backfill, it is long before [`Ctx::now`].
    pub scheduled_at: SystemTime,
    /// By how many seconds the schedule's time zone is ahead of UTC at that time.
    pub offset: i32,
    /// Whether a trigger has started the run.
    pub is_manual: bool,
}

impl Info {
    pub(super) fn of(begin: &mut Event) -> Self {
        let (workflow, version, headers) =
            (take(&mut begin.workflow), take(&mut begin.version), take(&mut begin.headers));
        let schedule = begin.schedule.take().map(|start| ScheduledStart {
            name: start.name,
            scheduled_at: Timestamp::from_micros(start.scheduled_at).0,
            offset: start.offset,
            is_manual: start.is_manual,
        });
        Self { id: begin.id.text(), ordinal: begin.ordinal, workflow, version, headers, schedule }
    }
}

impl<S> Ctx<S> {
    pub(super) fn of(execution: &Execution) -> Self {
        Self { run: execution.number, state: PhantomData }
    }

    #[track_caller]
    pub(super) fn execution(&self) -> Rc<Execution> {
        let execution =
            current().filter(|one| one.number == self.run).expect("this context belongs to another run");
        execution.last_site.set(Location::caller());
        execution
    }

    /// Gives a command that is no operation, and reports whether the code may do that now.
    #[track_caller]
    pub(super) fn give(&self, command: Fields) -> bool {
        let (execution, site) = (self.execution(), Location::caller());
        let mut state = execution.state();
        state.actor(site).map(|_| state.give(command, site)).is_some()
    }

    /// Plans an operation. The journal does not record one whose command is an error.
    #[track_caller]
    pub(super) fn plan(&self, command: Result<Fields, Failure>, code: Option<StepCode>) -> Handle {
        let (execution, site) = (self.execution(), Location::caller());
        match command {
            Ok(command) => Handle::planned(execution, Plan::Command(command, code), site),
            Err(error) => Handle::new(execution, "operation", site, |state, id| state.settle(id, Err(error))),
        }
    }

    /// Takes the next recorded value of a list, if one is left.
    #[track_caller]
    pub(super) fn recorded<T>(&self, list: fn(&mut Recorded) -> &mut Vec<T>) -> Option<T> {
        let execution = self.execution();
        let mut state = execution.state();
        state.current.and_then(|_| list(&mut state.recorded).pop())
    }
}

impl<S: 'static> Ctx<S> {
    /// Calls a function on the application's runtime, records its outcome, and returns a copy of that.
    /// A replay returns the same without calling the function.
    ///
    /// A crash can interrupt the function, which then runs again. Pass [`Step::key`] to the service that
    /// it calls, so that its effect happens once. A panic in the function counts as an error.
    ///
    /// ```
    /// use fusee::{Ctx, Result, Step};
    ///
    /// async fn charge(step: Step, cents: u64) -> Result<String> {
    ///     Ok(format!("{cents} cents under the key {}", step.key()))
    /// }
    ///
    /// async fn checkout(ctx: Ctx, cents: u64) -> Result<String> {
    ///     ctx.step("charge", charge, &cents).attempts(5).await
    /// }
    /// ```
    #[track_caller]
    pub fn step<I: Payload, O: Payload, F: Future<Output = Result<O>> + Send + 'static>(
        &self,
        name: &str,
        function: impl Fn(Step<S>, I) -> F + Send + Sync + 'static,
        input: &I,
    ) -> StepCall<O> {
        let command = self.encode_call(input, values::encode_input).map(|input| {
            outgoing::step_command(name).readable(values::has_ordinary_numbers(&input)).input(input)
        });
        StepCall::new(self.plan(command, Some(step_code(function))))
    }

    /// Like [`Self::step`], but a step worker runs the function.
    #[track_caller]
    pub fn remote<I: Payload, O: Payload>(&self, step: RemoteStep<I, O>, input: &I) -> StepCall<O> {
        let command = outgoing::step_command(step.name()).pool(&*step.pool);
        StepCall::new(
            self.plan(
                self.encode_call(input, values::encode_input)
                    .map(|input| command.readable(values::has_ordinary_numbers(&input)).input(input)),
                None,
            ),
        )
    }

    /// Runs `hand_out` as a step, and waits until a client completes or fails its token.
    #[track_caller]
    pub fn completion<O: Payload, F: Future<Output = Result<()>> + Send + 'static>(
        &self,
        name: &str,
        hand_out: impl Fn(Step<S>, CompletionToken) -> F + Send + Sync + 'static,
    ) -> Completion<O> {
        Completion::new(self.plan(Ok(outgoing::completion_command(name)), Some(step_code(hand_out))))
    }

    /// Waits for a duration, which counts from this call. The timer survives a restart. The name may be empty.
    ///
    /// ```
    /// # use fusee::{Ctx, Result, Step};
    /// # use std::time::Duration;
    /// # async fn charge(_: Step, cents: u64) -> Result<u64> { Ok(cents) }
    /// async fn trial(ctx: Ctx, cents: u64) -> Result<u64> {
    ///     ctx.sleep("trial", Duration::from_hours(14 * 24)).await?;
    ///     ctx.step("charge", charge, &cents).await
    /// }
    /// ```
    #[track_caller]
    pub fn sleep(&self, name: &str, duration: Duration) -> Operation {
        Operation::new(self.plan(Ok(outgoing::sleep_command().name(name).duration(duration)), None))
    }

    /// Waits until a time.
    #[track_caller]
    pub fn sleep_until(&self, name: &str, time: SystemTime) -> Operation {
        let micros = i64::try_from((Timestamp(time).nanos().max(0) + 999) / 1000).unwrap_or(i64::MAX);
        Operation::new(self.plan(Ok(outgoing::sleep_command().name(name).until(micros)), None))
    }

    /// Waits until a predicate of the run's variables holds. It must not change anything, nor read the time.
    #[track_caller]
    pub fn condition<'a>(&self, predicate: impl Fn() -> bool + 'a) -> Condition<'a> {
        Condition::new(self.execution(), Box::new(predicate), Location::caller())
    }

    /// Starts a workflow as a separate run, and waits for its result.
    ///
    /// ```
    /// # use fusee::{Ctx, Result, Workflow};
    /// const PARCEL: Workflow<String, String> = Workflow::new("parcel");
    ///
    /// async fn order(ctx: Ctx, item: String) -> Result<String> {
    ///     ctx.child(PARCEL, &format!("{}-parcel", ctx.info().id), &item).await
    /// }
    /// ```
    #[track_caller]
    pub fn child<I: Payload, O: Payload>(&self, workflow: Workflow<I, O>, id: &str, input: &I) -> Child<O> {
        let command = self
            .encode_call(input, values::encode_input)
            .map(|input| outgoing::child_command(workflow.name(), id).input(input));
        Child::new(self.plan(command, None))
    }

    /// Returns a child that an earlier run of this ID started before it continued as new.
    #[track_caller]
    pub fn existing_child<I, O: Payload>(&self, workflow: Workflow<I, O>, id: &str) -> Child<O> {
        Child::new(self.plan(Ok(outgoing::child_command(workflow.name(), id).existing(true)), None))
    }

    /// Asks the newest run of another ID to stop.
    #[track_caller]
    pub fn cancel_run(&self, id: &str, reason: &str) -> Operation {
        Operation::new(self.plan(Ok(outgoing::cancel_run_command(id).reason(reason)), None))
    }

    /// Ends this run when it is awaited, and begins the next with an empty journal.
    ///
    /// The await never returns: the SDK drops the workflow's future. Running handlers can then no longer
    /// change the input, so first call [`Self::defer_updates`] and wait for [`Self::handlers_done`].
    ///
    /// The run is held if a task, a shield or a handler awaits this, or if the workflow is not the run's own.
    /// To hand over to another workflow, use [`Self::child`].
    #[track_caller]
    pub fn continue_as_new<I: Payload, O>(&self, workflow: Workflow<I, O>, input: &I) -> ContinueAsNew<O> {
        let (execution, site) = (self.execution(), Location::caller());
        if workflow.name() != execution.info.workflow {
            let mistake = format!(
                "a continuation as another workflow, {:?}, but a run can continue only as its own; to hand \
                 over, write `ctx.child(OTHER, &next_id, &input).await` instead of the call",
                workflow.name()
            );
            execution.refuse(&mistake, site);
        }
        let input = execution.require(values::encode_input(input, &*execution), "the next run's input", site);
        ContinueAsNew::new(execution, outgoing::continue_command().input(input).site(site.to_string()), site)
    }

    /// Reports whether the journal is so large that the run should continue as new.
    #[track_caller]
    pub fn should_continue_as_new(&self) -> bool {
        self.execution().state().should_continue
    }

    /// Returns what identifies the run.
    #[track_caller]
    pub fn info(&self) -> Info {
        Info::clone(&self.execution().info)
    }

    /// Reports whether a cancellation has ever reached the calling task. In a shield it has not.
    #[track_caller]
    pub fn is_cancelled(&self) -> bool {
        let execution = self.execution();
        let mut state = execution.state();
        if let Some(id) = state.current {
            state.task(id).branches.inform();
        }
        state.tasks.get(&state.current.unwrap_or(MAIN)).is_some_and(|task| task.cancellation.is_some())
    }

    /// Waits for the next cancellation of the calling task. Select it beside a channel or a lock if the
    /// code must clean up, because the SDK drops a cancelled task that waits for no operation.
    #[track_caller]
    pub fn cancelled(&self) -> impl Future<Output = Error> + Unpin + use<S> {
        let handle = Handle::new(self.execution(), "condition", Location::caller(), |_, _| {});
        std::future::poll_fn(move |cx| {
            handle.poll(cx).map(|outcome| Error(outcome.err().expect("only a cancellation ends it")))
        })
    }

    /// Returns the cancellation with which the task's next operation would fail, as after a shield.
    /// That operation then works. It also returns a cancellation that this branch of a `join!` has missed.
    #[track_caller]
    pub fn take_cancellation(&self) -> Result<()> {
        let execution = self.execution();
        let mut state = execution.state();
        let Some(id) = state.actor(Location::caller()) else { return Ok(()) };
        let is_interrupted = state.interrupted.remove(&id).is_some();
        let task = state.task(id);
        let cancellation =
            task.cancellation.clone().filter(|_| is_interrupted || task.branches.may_have_missed(true));
        task.branches.inform();
        cancellation.map_or(Ok(()), |error| Err(Error(error)))
    }

    /// Returns the time, and the same time on replay.
    #[track_caller]
    pub fn now(&self) -> SystemTime {
        let (execution, site) = (self.execution(), Location::caller());
        let recorded = self.recorded(|recorded| &mut recorded.now);
        let mut state = execution.state();
        let now = recorded.unwrap_or(state.now);
        if state.current.is_some() {
            state.give(outgoing::now_command(now), site);
        } else if !state.is_answering {
            state.refuse(
                "a call of `now` in a predicate, which no timer would wake; give a timeout to the condition",
                site,
            );
        }
        Timestamp::from_micros(now).0
    }

    /// Returns a number in [0, 1), and the same number on replay. It is not for secrets.
    #[track_caller]
    pub fn random(&self) -> f64 {
        const STEPS: u64 = 1 << 53; // The low 62 bits of a UUID are random.
        let fresh = || (Uuid::new_v4().as_u64_pair().1 % STEPS) as f64 / STEPS as f64;
        let number = self.recorded(|recorded| &mut recorded.random).unwrap_or_else(fresh);
        self.give(outgoing::random_command(number));
        number
    }

    /// Returns a UUID of version 4, and the same one on replay.
    #[track_caller]
    pub fn uuid(&self) -> Uuid {
        let recorded = self.recorded(|recorded| &mut recorded.uuid);
        let uuid =
            recorded.map_or_else(Uuid::new_v4, |text| text.parse().expect("the host records only UUIDs"));
        self.give(outgoing::uuid_command(uuid.to_string()));
        uuid
    }

    /// Returns false for a run that passed this place before the patch existed, and otherwise true.
    #[track_caller]
    #[must_use]
    pub fn patched(&self, id: &str) -> bool {
        self.ask_patch(id, false)
    }

    /// Takes the place of [`Self::patched`] once no open run needs the old branch.
    #[track_caller]
    pub fn patch_retired(&self, id: &str) {
        self.ask_patch(id, true);
    }

    #[track_caller]
    fn ask_patch(&self, id: &str, is_retired: bool) -> bool {
        let (execution, site) = (self.execution(), Location::caller());
        let mut state = execution.state();
        let applies = state.patches.as_ref().is_none_or(|ids| ids.iter().any(|one| one == id));
        if !applies {
            state.old_branches.insert(id.into());
        }
        // The host compares the site with that of the first answer. A replay has it anyway.
        let needs_site = applies && state.old_branches.remove(id) && !state.is_replaying;
        drop(state);
        let command = outgoing::patched_command(id, applies).retired(is_retired);
        self.give(command.site(needs_site.then(|| site.to_string())));
        applies
    }

    /// Encodes what the code passes to a step, a child or a signal. If a run of format level 6 has been
    /// refused that value, a replay refuses it again, and a patch marks where that ends.
    #[track_caller]
    pub(super) fn encode_call<T: Payload>(
        &self,
        value: &T,
        encode: fn(&T, &dyn Reporter) -> Result<Json, Failure>,
    ) -> Result<Json, Failure> {
        let json = encode(value, &*self.execution())?;
        let is_old = !self.execution().state().accepts_edits;
        match is_old.then(|| values::former_refusal(value, &json)) {
            Some(Some(refusal)) if !self.patched("fusee-values") => Err(refusal),
            _ => Ok(json),
        }
    }

    /// Sets the text that reports and the web UI show for the run.
    #[track_caller]
    pub fn set_status(&self, text: &str) {
        self.give(outgoing::status_command(text));
    }

    /// Adds an item to a stream. A replay does not repeat it.
    #[track_caller]
    pub fn write<T: Payload>(&self, stream: Stream<T>, item: &T) {
        let execution = self.execution();
        let item =
            execution.require(values::encode(item, &*execution), "an item of a stream", Location::caller());
        self.give(outgoing::write_command(stream.name()).value(item));
    }

    /// Logs a line with the run's ID through the crate `log`, unless [`Self::is_replaying`].
    #[track_caller]
    pub fn log(&self, level: log::Level, message: impl Display) {
        self.execution().log(level, &message);
    }

    /// Reports whether the code repeats recorded work or is being evicted. Use it only for logs and metrics.
    #[track_caller]
    pub fn is_replaying(&self) -> bool {
        self.execution().is_quiet()
    }
}

impl<S> Clone for Ctx<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Ctx<S> {}

opaque_debug!(Ctx<S>);
