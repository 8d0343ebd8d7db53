//! The life of one host, and what the threads around it share.
//!
//! The driver's thread reads the host's messages, and runs all workflow code. Steps and calls are on the
//! application's runtime. The watchdog's thread keeps the time limits. Every thread may write to the host.

mod driver;
mod host;
mod watchdog;

use crate::client::error_of_answer;
use crate::diagnostics::{catch, lock, log, note_panic_sites};
use crate::engine::WorkflowCode;
use crate::fields::{Fields, Json};
use crate::incoming::HostMessage;
use crate::propagator::AnyPropagator;
use crate::serving::ServedSteps;
use crate::step::{Attempt, StepCode};
use crate::values::Refuses;
use crate::{Failure, kind, outgoing};
use driver::Driver;
use host::Host;
use log::Level;
use std::any::Any;
use std::collections::BTreeMap;
use std::process::Command;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use watchdog::Watchdog;

/// Unoptimised async code needs a large stack, and an overflow would end the program.
const STACK_BYTES: usize = 64 << 20;

/// Finds the function of an attempt on a step worker, or the stub of a test.
pub(crate) type StepLookup = Box<dyn Fn(&HostMessage) -> Option<StepCode> + Send + Sync>;

pub(crate) struct Setup {
    pub open: Fields,
    pub features: Vec<&'static str>,
    pub command: Option<Command>,
    pub state: Arc<dyn Any + Send + Sync>,
    pub workflows: Vec<WorkflowCode>,
    pub steps: StepLookup,
    pub served: Arc<ServedSteps>,
    pub propagator: Option<Arc<dyn AnyPropagator>>,
    pub turn_timeout: Duration,
}

impl Setup {
    pub fn new(state: Arc<dyn Any + Send + Sync>, features: Vec<&'static str>) -> Self {
        let (open, turn_timeout) = (Fields::default(), Duration::from_secs(2));
        Self {
            open,
            features,
            command: None,
            state,
            workflows: Vec::new(),
            steps: Box::new(|_| None),
            served: Arc::default(),
            propagator: None,
            turn_timeout,
        }
    }
}

/// What another thread leaves to the driver.
pub(crate) enum Notice {
    /// A step's value, and the time of the early turn that may take it.
    EarlyTurn(Arc<Attempt>, Json, i64),
    /// Something to do at a time. The application's runtime may have no timers, or a paused clock.
    Timer(Instant, Box<dyn FnOnce() + Send>),
    /// Something outside a run has woken its code.
    ForeignWake(u64),
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Phase {
    Opening,
    Open,
    Ended,
}

pub(crate) struct Session {
    pub host: Host,
    pub setup: Setup,
    pub runtime: Handle,
    pub watchdog: Watchdog,
    pub attempts: Mutex<BTreeMap<u64, Arc<Attempt>>>,
    pub replayed: OnceLock<HostMessage>,
    /// The setting `diagnostics`, once the engine is open.
    actions: OnceLock<BTreeMap<String, String>>,
    began: Instant,
    notices: Mutex<Notices>,
    calls: Mutex<Calls>,
    phase: watch::Sender<Phase>,
    /// Whether the host has closed or died.
    end: OnceLock<Result<(), Failure>>,
}

#[derive(Default)]
struct Notices {
    /// The host bounds the number of attempts and of loaded runs, and so the number of notices.
    list: Vec<Notice>,
    /// The next notice must wake the driver. A driver that is awake finds it without a system call.
    is_driver_asleep: bool,
}

#[derive(Default)]
struct Calls {
    open: BTreeMap<u64, oneshot::Sender<HostMessage>>,
    /// How often a call has begun or ended.
    changes: u64,
}

/// Owns a session. Dropping it ends the host as a crash would.
pub(crate) struct Owner(pub Arc<Session>);

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.stop(Err(stopped("the `Engine` was dropped; keep it for as long as you use its clients")));
    }
}

pub(crate) fn stopped(text: impl Into<String>) -> Failure {
    Failure::new(kind::ENGINE_STOPPED, text)
}

impl Session {
    pub async fn open(mut setup: Setup) -> Result<Owner, Failure> {
        let runtime = Handle::try_current()
            .map_err(|_| Failure::new(kind::CONFIG, "Fusee needs a tokio runtime for its steps"))?;
        note_panic_sites();
        let (host, poll, output) = Host::start(setup.command.take())?;
        let owner = Owner(Arc::new(Self {
            host,
            watchdog: Watchdog::new(setup.turn_timeout),
            setup,
            runtime,
            attempts: Mutex::default(),
            replayed: OnceLock::new(),
            actions: OnceLock::new(),
            began: Instant::now(),
            notices: Mutex::default(),
            calls: Mutex::default(),
            phase: watch::Sender::new(Phase::Opening),
            end: OnceLock::new(),
        }));
        let (driven, watched) = (owner.0.clone(), owner.0.clone());
        let named = |name: &str| thread::Builder::new().name(name.into());
        named("fusee-workflows")
            .stack_size(STACK_BYTES)
            .spawn(move || Driver::run(&driven, poll, output))
            .and_then(|_| named("fusee-watchdog").spawn(move || watched.watchdog.run(&watched)))
            .map_err(|error| Failure::new(kind::ENGINE, format!("cannot start a thread: {error}")))?;
        owner.0.reach(Phase::Open).await.map(|()| owner)
    }

    async fn reach(&self, phase: Phase) -> Result<(), Failure> {
        _ = self.phase.subscribe().wait_for(|present| *present >= phase).await;
        self.end.get().cloned().unwrap_or(Ok(()))
    }

    pub async fn ended(&self) -> Result<(), Failure> {
        self.reach(Phase::Ended).await
    }

    pub async fn close(&self, drain: Option<Duration>) -> Result<(), Failure> {
        if self.watchdog.begin_closing() {
            self.host.send(&outgoing::close_message().drain(drain));
        }
        self.ended().await
    }

    pub fn is_stopped(&self) -> bool {
        self.end.get().is_some()
    }

    /// Ends the host, fails the open calls, and stops the attempts. Only the first reason counts.
    fn stop(&self, end: Result<(), Failure>) {
        _ = self.end.set(end);
        self.host.kill();
        self.host.wake_driver();
        lock(&self.calls).open.clear();
        lock(&self.notices).list.clear();
        lock(&self.attempts).values().for_each(|attempt| attempt.abandon());
    }

    /// Stops the session for a reason that the program may not know of.
    pub fn fail(&self, mut reason: Failure) {
        if *self.phase.borrow() == Phase::Open && !self.is_stopped() {
            reason = stopped(format!("the engine has stopped: {reason}")).with_cause(reason);
            log(Level::Error, None, format_args!("{reason}"));
        }
        self.stop(Err(reason));
    }

    pub fn stop_error(&self) -> Failure {
        self.end.get().and_then(|end| end.clone().err()).unwrap_or_else(|| stopped("the engine is closed"))
    }

    /// Returns the milliseconds on this program's monotonic clock.
    pub fn clock(&self) -> f64 {
        self.began.elapsed().as_secs_f64() * 1000.0
    }

    pub fn notify(&self, notice: Notice) {
        let mut notices = lock(&self.notices);
        if !self.is_stopped() {
            notices.list.push(notice);
        }
        if std::mem::take(&mut notices.is_driver_asleep) {
            drop(notices);
            self.host.wake_driver();
        }
    }

    /// Reports whether there is no notice, and then has the next one wake the driver.
    fn may_driver_sleep(&self) -> bool {
        let mut notices = lock(&self.notices);
        notices.is_driver_asleep = notices.list.is_empty();
        notices.is_driver_asleep
    }

    /// Waits for a time, or until the session has stopped.
    pub async fn pause(&self, duration: Duration) {
        let (sender, receiver) = oneshot::channel::<()>();
        self.notify(Notice::Timer(Instant::now() + duration, Box::new(|| drop(sender))));
        _ = receiver.await;
    }

    /// Returns what the setting `diagnostics` says about a code.
    pub fn action(&self, code: &str) -> Option<&str> {
        self.actions.get()?.get(code).map(String::as_str)
    }

    /// Logs a diagnostic that the host cannot take.
    pub fn warn(&self, code: &str, text: &str) {
        let level = match self.action(code) {
            Some("ignore") => return,
            Some("error") => log::Level::Error,
            _ => log::Level::Warn,
        };
        crate::diagnostics::log(level, Some(code), format_args!("{text} [{code}]"));
    }

    pub fn is_simulated(&self) -> bool {
        self.setup.open.get("simulation").is_some()
    }

    /// Reports whether each version of a workflow takes the input of a start. The host then need not ask.
    fn fits(&self, start: &Fields) -> bool {
        let (name, input) = (start.text_of("workflow").unwrap_or_default(), start.json_of("input"));
        let mut checks =
            self.setup.workflows.iter().filter(|one| one.name == name).filter_map(|one| one.check);
        checks.all(|check| catch(|| check(&input, Refuses::Misreads)).flatten().is_ok())
    }

    /// Returns the host's answer to a question, or the engine's error. Dropping the future aborts the call.
    pub async fn ask(&self, question: Fields) -> Result<HostMessage, Failure> {
        let fits = (question.tag == "start").then(|| self.fits(&question));
        let (sender, receiver) = oneshot::channel();
        let call = {
            let mut calls = lock(&self.calls);
            calls.changes += 1;
            let id = calls.changes;
            calls.open.extend((!self.is_stopped()).then_some((id, sender)));
            OpenCall { session: self, id }
        };
        self.host.queue(&question.id(call.id).fits(fits))?;
        self.host.flush();
        let answer = receiver.await.map_err(|_| self.stop_error())?;
        // The status of a page is a text, and no error.
        let status @ 300.. = answer.status.number() else { return Ok(answer) };
        let error = error_of_answer(status, &answer.body);
        if error.kind() == kind::ENGINE_STOPPED {
            Attempt::note_refused_call(self);
        }
        Err(error)
    }
}

struct OpenCall<'a> {
    session: &'a Session,
    id: u64,
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let mut calls = lock(&self.session.calls);
        calls.changes += 1;
        if calls.open.remove(&self.id).is_some() {
            self.session.host.send(&outgoing::abort_message().id(self.id));
        }
    }
}
