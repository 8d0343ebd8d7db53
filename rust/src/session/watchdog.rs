//! Notices a turn that blocks, and a host that does not close.

use super::{Phase, Session, stopped};
use crate::Info;
use crate::diagnostics::lock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// The watchdog counts ticks, so that a pause of the whole process counts as only one.
const TICK: Duration = Duration::from_millis(100);
/// How long a closing host may take beyond the drain of its steps, and a turn beyond its limit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the end of a session waits for the cleanup of stopped steps.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Watchdog {
    turn_timeout: Duration,
    /// The run whose code is running, and for how long.
    turn: Mutex<Option<(Arc<Info>, Duration)>>,
    is_overdue: AtomicBool,
    is_closing: AtomicBool,
}

impl Watchdog {
    pub fn new(turn_timeout: Duration) -> Self {
        Self {
            turn_timeout: turn_timeout.max(TICK),
            turn: Mutex::default(),
            is_overdue: false.into(),
            is_closing: false.into(),
        }
    }

    pub fn begin_turn(&self, run: &Arc<Info>) {
        *lock(&self.turn) = Some((run.clone(), Duration::ZERO));
    }

    pub fn is_overdue(&self) -> bool {
        self.is_overdue.load(Relaxed)
    }

    /// Reports whether the turn has taken too long.
    pub fn end_turn(&self) -> bool {
        *lock(&self.turn) = None;
        self.is_overdue.swap(false, Relaxed)
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing.load(Relaxed)
    }

    /// Reports whether this is the first call.
    pub(super) fn begin_closing(&self) -> bool {
        !self.is_closing.swap(true, Relaxed)
    }

    pub(super) fn run(&self, session: &Session) {
        let (mut closing_for, mut stopped_for) = (Duration::ZERO, Duration::ZERO);
        while *session.phase.borrow() != Phase::Ended {
            if stopped_for > GRACE {
                let keys =
                    Vec::from_iter(lock(&session.attempts).values().map(|one| one.message.key.clone()));
                if !keys.is_empty() {
                    let advice =
                        "If they block, tokio waits for them at the end of `main`; call `std::process::exit`";
                    session.warn(
                        "step-outlives-engine",
                        &format!("the steps {keys:?} still run {GRACE:?} after the engine's end. {advice}"),
                    );
                }
                session.phase.send_replace(Phase::Ended);
            } else if session.is_stopped() {
                stopped_for += TICK;
            } else if let Some(run) = self.hopeless_run() {
                session.fail(stopped(format!(
                    "the code of run {}/{} does not return; fix it, and restart the program",
                    run.id, run.ordinal
                )));
            } else if closing_for > EXIT_TIMEOUT {
                session.fail(stopped("the host has not closed in time, so the SDK has killed it"));
            } else if self.is_closing() {
                let drains =
                    !self.is_overdue() && lock(&session.attempts).values().any(|one| one.is_draining());
                closing_for = if drains { Duration::ZERO } else { closing_for + TICK };
            }
            if let Some(run) = self.tick() {
                let (Info { id, ordinal, workflow, .. }, limit) = (&*run, self.turn_timeout);
                let advice = "If it does not return soon, the engine stops";
                // The host waits for this turn, and the thread that would read its log is the one that blocks.
                session.warn(
                    "slow-turn",
                    &format!("run {id}/{ordinal} of {workflow} has blocked all runs for {limit:?}. {advice}"),
                );
            }
            thread::sleep(TICK);
        }
    }

    /// Returns the run whose turn has been overdue for so long that another process should take over.
    fn hopeless_run(&self) -> Option<Arc<Info>> {
        lock(&self.turn)
            .clone()
            .filter(|(_, age)| age.saturating_sub(self.turn_timeout) > EXIT_TIMEOUT)
            .map(|(run, _)| run)
    }

    /// Returns the run whose turn has just become overdue.
    fn tick(&self) -> Option<Arc<Info>> {
        let mut turn = lock(&self.turn);
        let (run, age) = turn.as_mut()?;
        *age += TICK;
        (*age > self.turn_timeout && !self.is_overdue.swap(true, Relaxed)).then(|| run.clone())
    }
}
