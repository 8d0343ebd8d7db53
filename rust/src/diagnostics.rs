//! The SDK's log, and the panics of users' code.

use crate::{Error, Failure, kind};
use log::Level;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::future::poll_fn;
use std::panic::{self, AssertUnwindSafe};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::task::Poll;

const SUBJECTS_MAX: usize = 1000;

thread_local!(static PANIC_SITE: Cell<Option<String>> = const { Cell::new(None) });

/// Logs a line. A program without a logger gets it on standard error, so that no warning is lost.
pub(crate) fn log(level: Level, code: Option<&str>, text: Arguments) {
    _ = catch(|| match code {
        _ if log::max_level() == log::LevelFilter::Off && level <= Level::Info => print(level, text),
        Some(code) => log::log!(target: "fusee", level, code; "{text}"),
        None => log::log!(target: "fusee", level, "{text}"),
    });
}

/// Writes a line to standard error. A closed pipe makes `eprintln!` panic, which must not hold a run.
pub(crate) fn print(level: Level, text: Arguments) {
    _ = catch(|| eprintln!("fusee {level}: {text}"));
}

/// Reports whether a warning that no host can take still needs its line. It forgets all subjects past a bound.
pub(crate) fn is_new(subject: &str) -> bool {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut logged = lock(&LOGGED);
    if logged.len() > SUBJECTS_MAX {
        logged.clear();
    }
    logged.insert(subject.into())
}

/// Adds a hook in front of the program's own, because only a hook learns the line of a panic.
pub(crate) fn note_panic_sites() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let earlier = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            _ = PANIC_SITE.try_with(|site| site.set(info.location().map(ToString::to_string)));
            earlier(info);
        }));
    });
}

/// Calls users' code, and returns its panic as a failure.
pub(crate) fn catch<T>(code: impl FnOnce() -> T) -> Result<T, Failure> {
    panic::catch_unwind(AssertUnwindSafe(code)).map_err(|payload| failure_of(&*payload))
}

pub(crate) async fn catch_async<T>(future: impl Future<Output = T>) -> Result<T, Failure> {
    let mut future = pin!(future);
    poll_fn(|cx| catch(|| future.as_mut().poll(cx).map(Ok)).unwrap_or_else(|panic| Poll::Ready(Err(panic))))
        .await
}

fn failure_of(payload: &dyn std::any::Any) -> Failure {
    let site = PANIC_SITE.take().unwrap_or_else(|| "an unknown line".into());
    if let Some(error) = payload.downcast_ref::<Error>() {
        return error.0.clone();
    }
    let text =
        payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    Failure::new(kind::PANIC, format!("{} at {site}", text.unwrap_or("a panic"))).with_stack(site)
}

/// Locks a mutex of the SDK. No code of users runs under one, so poison means nothing.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
