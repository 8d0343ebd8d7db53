//! The attempts of steps, which run as tasks of the application's runtime.

use crate::diagnostics::{catch, catch_async, lock};
use crate::fields::{Fields, Json};
use crate::incoming::HostMessage;
use crate::reporter::{Reporter, report_to};
use crate::session::{Notice, Session, stopped};
use crate::{BoxFuture, Error, Failure, Payload, Result, Stream, kind, outgoing, trace, values};
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::mem::{replace, take};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore, watch};

/// The least time between two heartbeats, so that a tight loop floods nothing.
const HEARTBEAT_GAP: Duration = Duration::from_millis(20);
const DETAILS_BYTES_MAX: usize = 16 << 10;
/// A longer step gains nothing from an early turn, and this clock may have left the engine's.
const EARLY_MAX: Duration = Duration::from_millis(100);
const EARLY_BYTES_MAX: usize = 1 << 20;
/// How long an error waits for a close, and how long if it tells of a child process that a signal has ended.
const ERROR_GRACE: Duration = Duration::from_millis(50);
const SIGNAL_GRACE: Duration = Duration::from_secs(1);
/// How an `ExitStatus` shows an unhandled signal, and a handled SIGHUP, SIGINT or SIGTERM.
const SIGNAL_TEXTS: [&str; 4] = ["signal: ", "exit status: 129", "exit status: 130", "exit status: 143"];

/// The type of the message of an attempt that only decodes its input.
const CHECK: &str = "check";

tokio::task_local!(static RUNNING: Arc<Attempt>);

/// The untyped function of a step.
pub(crate) type StepCode = Arc<dyn Fn(Arc<Attempt>) -> Result<BoxFuture<Json>, Failure> + Send + Sync>;

pub(crate) fn step_code<S, I: Payload, O: Payload, F: Future<Output = Result<O>> + Send + 'static>(
    function: impl Fn(Step<S>, I) -> F + Send + Sync + 'static,
) -> StepCode {
    Arc::new(move |attempt| {
        let input = values::decode(&attempt.message.input)
            .inspect_err(|_| lock(&attempt.progress).is_undecodable = true)
            .map_err(Failure::non_retryable)?;
        if attempt.message.r#type == CHECK {
            return Ok(Box::pin(std::future::pending()));
        }
        let output = function(Step::of(attempt.clone()), input);
        Ok(Box::pin(async move {
            values::encode_result(&output.await?, &*attempt)
                .inspect_err(|_| lock(&attempt.progress).is_unstorable = true)
        }))
    })
}

/// Fails if the function of a step could not take an input. It calls nothing.
pub(crate) fn check_input(code: &StepCode, input: Json) -> Result<(), Failure> {
    let message = HostMessage { r#type: CHECK.into(), input, ..HostMessage::default() };
    code(Attempt::new(None, Arc::new(()), message, 0)).map(drop)
}

/// What the outside world needs to end a [`Ctx::completion`](crate::Ctx::completion).
#[derive(Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CompletionToken {
    /// The token, which is a credential.
    pub token: String,
    /// The token's route, if the engine has the setting `public_url`.
    pub url: Option<String>,
}

/// Why the engine has stopped an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CancelReason {
    /// The run no longer wants the step.
    Cancelled,
    /// The attempt has timed out. A step in a pool gets `Cancelled` instead.
    Timeout,
    /// This process closes or has lost the run, and another one goes on.
    Shutdown,
}

/// The first argument of a step's function. `S` is the state that all steps share.
///
/// The engine stops an attempt at its timeout, at a cancellation and at the end of a close's drain. The
/// SDK then drops the function's future, unless the function has called [`Self::intercept_stop`].
///
/// ```
/// # use fusee::{Result, Step};
/// struct Shop {
///     currency: &'static str,
/// }
///
/// async fn charge(step: Step<Shop>, cents: u64) -> Result<String> {
///     Ok(format!("paid {cents} {} as {}", step.state().currency, step.key()))
/// }
///
/// # #[tokio::main] async fn main() -> Result<()> {
/// let step = fusee::testing::step(Shop { currency: "EUR" }, "key-1");
/// assert_eq!(charge(step, 990).await?, "paid 990 EUR as key-1");
/// # Ok(()) }
/// ```
pub struct Step<S = ()> {
    pub(crate) attempt: Arc<Attempt>,
    state: PhantomData<fn() -> S>,
}

impl<S> Step<S> {
    pub(crate) fn of(attempt: Arc<Attempt>) -> Self {
        Self { attempt, state: PhantomData }
    }

    /// Returns the state of [`Config::with_state`](crate::Config::with_state), such as a database pool.
    pub fn state(&self) -> &S
    where
        S: 'static,
    {
        self.attempt.state.downcast_ref().expect("a configuration takes only code for its own state")
    }

    /// Returns the idempotency key. It is the same for all attempts, also after a crash.
    pub fn key(&self) -> &str {
        &self.attempt.message.key
    }

    /// Returns the name of the step.
    pub fn name(&self) -> &str {
        &self.attempt.message.name
    }

    /// Returns the name of the calling workflow.
    pub fn workflow(&self) -> &str {
        &self.attempt.message.workflow
    }

    /// Returns the number of this attempt, from 1. One that a crash has interrupted does not count.
    pub fn attempt(&self) -> u64 {
        self.attempt.message.attempt
    }

    /// Returns the headers of the run.
    pub fn headers(&self) -> &BTreeMap<String, String> {
        &self.attempt.message.headers
    }

    /// Returns the headers that continue the run's trace, such as `traceparent`.
    pub fn trace(&self) -> &BTreeMap<String, String> {
        &self.attempt.message.trace
    }

    /// Reports progress, with details of at most 16 KiB from which a later attempt can resume. The details
    /// `&()` keep the earlier ones. It does not wait, so a blocking thread can call it too.
    pub fn heartbeat<T: Payload>(&self, details: &T) -> Result<()> {
        let details = values::encode_input(details, &*self.attempt)
            .and_then(|json| values::within(json, DETAILS_BYTES_MAX));
        self.attempt.heartbeat(details.clone().unwrap_or_default());
        details.map(drop).map_err(Error)
    }

    /// Returns the newest stored details of an earlier attempt.
    pub fn last_heartbeat<T: Payload>(&self) -> Result<Option<T>> {
        values::decode(&self.attempt.message.details).map_err(Error)
    }

    /// Adds an item to a stream. It waits until the engine has room for more, and not for the disk. If the
    /// step runs again, readers get a restart.
    pub fn write<T: Payload>(
        &self,
        stream: Stream<T>,
        item: &T,
    ) -> impl Future<Output = Result<()>> + Send + use<'_, S, T> {
        let message = outgoing::write_message(self.attempt.message.token, stream.name());
        self.attempt.write(values::encode(item, &*self.attempt).map(|item| message.value(item)))
    }

    /// Keeps the SDK from dropping this attempt at a stop, and returns a future that ends at that stop.
    /// The function can then clean up, and return the future's error to say that it has given up.
    pub fn intercept_stop(&self) -> impl Future<Output = Error> + Send + use<S> {
        let attempt = self.attempt.clone();
        lock(&attempt.progress).intercepts_stop = true;
        async move { Error(attempt.stopped().await) }
    }

    /// Runs blocking code on a thread. Unlike with tokio's `spawn_blocking`, the attempt lasts until that
    /// code returns, even after a stop. It thus keeps its permits, and a cancelled run waits for it.
    pub async fn spawn_blocking<T: Send + 'static>(
        &self,
        code: impl FnOnce(Self) -> Result<T> + Send + 'static,
    ) -> Result<T>
    where
        S: 'static,
    {
        let (step, running) = (self.clone(), self.attempt.threads.subscribe());
        let thread = tokio::task::spawn_blocking(move || {
            let _running = running;
            if step.is_stopped() { Err(step.attempt.stop_error()) } else { catch(|| code(step)) }
        });
        thread.await??
    }

    /// Reports whether the engine has stopped this attempt, for work on a thread that no drop reaches.
    pub fn is_stopped(&self) -> bool {
        lock(&self.attempt.progress).is_stopped
    }

    /// Returns why the engine has stopped this attempt, if it has. Ask after [`Self::intercept_stop`], on a
    /// thread, or in a destructor.
    pub fn cancel_reason(&self) -> Option<CancelReason> {
        lock(&self.attempt.progress).cancel_reason
    }

    /// Reports whether the engine or the step worker is closing. Unlike after [`Self::leave_if_closing`], the
    /// function's outcome still counts.
    pub fn is_draining(&self) -> bool {
        lock(&self.attempt.progress).is_closing
    }

    /// Fails if the engine or the step worker is closing, and waits for this step. The step then runs again
    /// whatever it returns, from its last heartbeat. A function that never asks may finish within the drain.
    pub fn leave_if_closing(&self) -> Result<()> {
        let mut progress = lock(&self.attempt.progress);
        progress.has_seen_closing |= progress.is_closing;
        if progress.has_seen_closing { Err(Error(stopped("the engine is closing"))) } else { Ok(()) }
    }
}

impl<S> Clone for Step<S> {
    fn clone(&self) -> Self {
        Self::of(self.attempt.clone())
    }
}

opaque_debug!(Step<S>, CompletionToken);

/// One call of a step's function.
pub(crate) struct Attempt {
    /// The attempt of a unit test has none.
    pub session: Option<Arc<Session>>,
    pub message: HostMessage,
    /// The run's turns before the attempt. Another turn withdraws the offer of an early one.
    pub turns: u64,
    state: Arc<dyn Any + Send + Sync>,
    progress: Mutex<Progress>,
    stop: Notify,
    /// A write takes the only permit, and the host's answer gives it back.
    writable: Semaphore,
    /// Each thread of `Step::spawn_blocking` holds a receiver.
    threads: watch::Sender<()>,
}

#[derive(Default)]
struct Progress {
    is_stopped: bool,
    /// The reason of the first stop.
    cancel_reason: Option<CancelReason>,
    intercepts_stop: bool,
    is_closing: bool,
    has_seen_closing: bool,
    has_ended: bool,
    /// The function has succeeded, but its result cannot be stored.
    is_unstorable: bool,
    /// The function was not called, because its input does not fit.
    is_undecodable: bool,
    lost_write: Option<Failure>,
    details: Json,
    is_heartbeat_due: bool,
    gap_ends: Option<Instant>,
}

/// Reports whether a shutdown, which ends child processes and pools too, may have caused an error.
fn is_incidental(error: &Failure) -> bool {
    error.named().is_none_or(|named| named.kind() == kind::PANIC)
        && !error.is_final()
        && error.next_delay().is_none()
}

/// Lists an attempt in its session while its task exists.
struct Registration(Arc<Session>, Arc<Attempt>);

impl Drop for Registration {
    fn drop(&mut self) {
        lock(&self.0.attempts).remove(&self.1.message.token);
        if !lock(&self.1.progress).has_ended {
            self.0.fail(stopped("the tokio runtime that opened it has shut down"));
        }
    }
}

impl Reporter for Attempt {
    fn report_loss(&self, text: &str) -> Result<(), Failure> {
        report_to(self.session.as_deref(), Some(self.message.token), text)
    }
}

impl Attempt {
    /// Returns the attempt whose function is running on this thread.
    pub fn current() -> Option<Arc<Self>> {
        RUNNING.try_with(Arc::clone).ok()
    }

    pub fn new(
        session: Option<Arc<Session>>,
        state: Arc<dyn Any + Send + Sync>,
        message: HostMessage,
        turns: u64,
    ) -> Arc<Self> {
        let (progress, stop, writable) = (Mutex::default(), Notify::new(), Semaphore::new(1));
        Arc::new(Self {
            session,
            message,
            turns,
            state,
            progress,
            stop,
            writable,
            threads: watch::Sender::new(()),
        })
    }

    pub fn begin(session: &Arc<Session>, message: HostMessage, code: Option<StepCode>, turns: u64) {
        let attempt = Self::new(Some(session.clone()), session.setup.state.clone(), message, turns);
        lock(&session.attempts).insert(attempt.message.token, attempt.clone());
        let registration = Registration(session.clone(), attempt.clone());
        session.runtime.spawn(RUNNING.scope(attempt, async move {
            let Registration(session, attempt) = &registration;
            attempt.run(session, code).await;
        }));
    }

    /// Has the calling step run again, whatever it makes of the error of its call to the closing engine.
    pub fn note_refused_call(called: &Session) {
        _ = RUNNING.try_with(|attempt| {
            lock(&attempt.progress).has_seen_closing |=
                attempt.session.as_deref().is_some_and(|own| std::ptr::eq(own, called));
        });
    }

    pub fn receive(&self, message: &HostMessage) {
        match &*message.r#type {
            "stop" => self.ask_to_stop(match &*message.reason {
                "timeout" => CancelReason::Timeout,
                "shutdown" => CancelReason::Shutdown,
                _ => CancelReason::Cancelled,
            }),
            "closing" => lock(&self.progress).is_closing = true,
            _ => {
                if let Some(error) = message.error.as_deref().map(Failure::recorded) {
                    let is_final = error.is(kind::PAYLOAD) || error.is(kind::STREAM_LIMIT_EXCEEDED);
                    lock(&self.progress).lost_write =
                        Some(if is_final { error.non_retryable() } else { error });
                }
                self.writable.add_permits(1);
            }
        }
    }

    fn ask_to_stop(&self, reason: CancelReason) {
        let mut progress = lock(&self.progress);
        progress.is_stopped = true;
        progress.cancel_reason.get_or_insert(reason);
        drop(progress);
        self.stop.notify_waiters();
    }

    /// Stops an attempt whose host has ended.
    pub fn abandon(&self) {
        self.writable.close();
        self.ask_to_stop(CancelReason::Shutdown);
    }

    pub fn is_draining(&self) -> bool {
        let progress = lock(&self.progress);
        progress.is_closing && !progress.is_stopped
    }

    async fn stopped(&self) -> Failure {
        let stop = self.stop.notified();
        if !lock(&self.progress).is_stopped {
            stop.await;
        }
        self.stop_error()
    }

    pub fn stop_error(&self) -> Failure {
        Failure::new(kind::STEP_CANCELLED, format!("the attempt of step {} has stopped", self.message.key))
    }

    async fn run(self: &Arc<Self>, session: &Session, code: Option<StepCode>) {
        let (began, clock, finish) =
            (Instant::now(), session.clock(), outgoing::finish_message(self.message.token));
        let has_expired = self.message.until.is_some_and(|until| clock >= until); // Another engine may own the run.
        let is_wanted = !(has_expired || session.is_stopped() || lock(&self.progress).is_stopped);
        let Some(code) = code.filter(|_| is_wanted) else {
            lock(&self.progress).has_ended = true;
            return session.host.send(&if has_expired {
                finish.expired(true).clock(clock)
            } else {
                finish.stopped(true)
            });
        };
        let outcome = match catch_async(self.call(session, code)).await.flatten() {
            // A step whose items are lost must not count as a success.
            Ok(value) => self.written().await.map(|()| value),
            Err(error) => {
                self.await_shutdown(session, &error).await;
                Err(error)
            }
        };
        self.threads.closed().await;
        self.flush_heartbeat();
        let mut progress = lock(&self.progress);
        progress.has_ended = true;
        let Progress { is_stopped, is_closing, has_seen_closing, is_unstorable, is_undecodable, .. } =
            *progress;
        drop(progress);

        let has_given_up = |error: &Failure| {
            (is_stopped || is_closing) && is_incidental(error) || is_stopped && error.is(kind::STEP_CANCELLED)
        };
        let (took, has_succeeded) = (began.elapsed(), outcome.is_ok());
        let early = self
            .message
            .early
            .filter(|_| !(is_stopped || is_closing || has_seen_closing) && took < EARLY_MAX);
        let message = match (outcome, early) {
            (Ok(value), Some(start)) if value.0.len() < EARLY_BYTES_MAX => {
                return session.notify(Notice::EarlyTurn(
                    self.clone(),
                    value,
                    start + i64::from(took.subsec_micros()),
                ));
            }
            (Ok(value), _) => finish
                .readable(values::has_ordinary_numbers(&value))
                .value(value)
                .partial(has_seen_closing.then_some(true)),
            (Err(error), _) if has_given_up(&error) => finish.stopped(true),
            (Err(error), _) => self
                .failed(&error)
                .unstorable(is_unstorable.then_some(true))
                .undecodable(is_undecodable.then_some(true))
                .partial(has_seen_closing),
        };
        _ = session
            .host
            .queue(&message)
            .or_else(|error| session.host.queue(&self.failed(&error).unstorable(has_succeeded)));
        session.host.flush();
    }

    /// Holds an error back while the shutdown that has caused it may still be on its way to this attempt.
    async fn await_shutdown(&self, session: &Session, error: &Failure) {
        let text = format!("{error:?}");
        let is_of_signal = SIGNAL_TEXTS.iter().any(|one| text.contains(one));
        let end = Instant::now() + if is_of_signal { SIGNAL_GRACE } else { ERROR_GRACE };
        while !session.is_simulated()
            && !session.is_stopped()
            && matches!(*lock(&self.progress), Progress { is_closing: false, is_stopped: false, .. })
            && (is_incidental(error) && Instant::now() < end || session.watchdog.is_closing())
        {
            session.pause(ERROR_GRACE).await;
        }
    }

    fn failed(&self, error: &Failure) -> Fields {
        outgoing::finish_message(self.message.token)
            .error(error)
            .non_retryable(error.is_final())
            .retry_after(error.next_delay())
    }

    async fn call(self: &Arc<Self>, session: &Session, code: StepCode) -> Result<Json, Failure> {
        let mut function = trace::continued(&self.message.trace, || match &session.setup.propagator {
            Some(propagator) => Ok(propagator.clone().surround(self.clone(), code)),
            None => code(self.clone()),
        })?;
        let stop = tokio::select! {
            biased;
            stop = self.stopped() => stop,
            outcome = &mut function => return outcome,
        };
        if lock(&self.progress).intercepts_stop {
            return function.await;
        }
        _ = catch(|| drop(function));
        Err(stop)
    }

    fn heartbeat(self: &Arc<Self>, details: Json) {
        let mut progress = lock(&self.progress);
        if !details.0.is_empty() {
            progress.details = details;
        }
        let was_due = replace(&mut progress.is_heartbeat_due, true);
        let gap_ends = progress.gap_ends.filter(|end| *end > Instant::now());
        drop(progress);
        match (gap_ends, &self.session) {
            (None, _) => self.flush_heartbeat(),
            (Some(end), Some(session)) if !was_due => {
                let attempt = self.clone();
                session.notify(Notice::Timer(end, Box::new(move || attempt.flush_heartbeat())));
            }
            _ => {}
        }
    }

    pub fn flush_heartbeat(&self) {
        let mut progress = lock(&self.progress);
        if let Some(session) =
            self.session.as_ref().filter(|_| take(&mut progress.is_heartbeat_due) && !progress.has_ended)
        {
            progress.gap_ends = Some(Instant::now() + HEARTBEAT_GAP);
            session
                .host
                .send(&outgoing::heartbeat_message(self.message.token).details(progress.details.clone()));
        }
    }

    async fn write(&self, message: Result<Fields, Failure>) -> Result<()> {
        let (message, Some(session)) = (message?, &self.session) else { return Ok(()) };
        let permit = self.writable.acquire().await.map_err(|_| session.stop_error())?;
        self.flush_heartbeat(); // The details must keep their place among the items.
        {
            let mut progress = lock(&self.progress);
            if progress.has_ended {
                return Err(Error(self.stop_error()));
            }
            progress.lost_write = progress.lost_write.take().or_else(|| session.host.queue(&message).err());
            progress.lost_write.clone().map_or(Ok(()), Err)?;
        }
        permit.forget();
        session.host.flush();
        self.written().await.map_err(Error)
    }

    /// Waits until the host has answered all writes, and fails if it has refused one.
    async fn written(&self) -> Result<(), Failure> {
        let _permit = self.writable.acquire().await.map_err(|_| self.stop_error())?;
        lock(&self.progress).lost_write.clone().map_or(Ok(()), Err)
    }
}
