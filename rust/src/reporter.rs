//! Passes the diagnostic `lossy-value` to the run, the attempt or the client that can stop the value.

use crate::diagnostics::{is_new, log};
use crate::session::Session;
use crate::step::Attempt;
use crate::{Failure, kind, outgoing, workflow};

pub(crate) const LOSSY_VALUE: &str = "lossy-value";

/// The code on whose behalf the SDK stores a value.
pub(crate) trait Reporter {
    /// Reports a loss. An error means that the value must not be sent.
    fn report_loss(&self, text: &str) -> Result<(), Failure>;
}

/// Reports a loss outside a turn. With the token of an attempt, an error also holds that attempt's run.
pub(crate) fn report_to(session: Option<&Session>, token: Option<u64>, text: &str) -> Result<(), Failure> {
    match session {
        Some(session) => session.host.send(&outgoing::diagnostic_message(LOSSY_VALUE, text).token(token)),
        None if is_new(text) => {
            log(log::Level::Warn, Some(LOSSY_VALUE), format_args!("{text} [{LOSSY_VALUE}]"))
        }
        None => {}
    }
    if session.and_then(|session| session.action(LOSSY_VALUE)) == Some("error") {
        return Err(Failure::new(kind::ENCODE, format!("{text} [{LOSSY_VALUE}]")).non_retryable());
    }
    Ok(())
}

/// The workflow or the step that is running on this thread, if there is one.
pub(crate) struct Caller;

impl Reporter for Caller {
    fn report_loss(&self, text: &str) -> Result<(), Failure> {
        match (workflow::current(), Attempt::current()) {
            (Some(execution), _) => execution.report_loss(text),
            (_, Some(attempt)) => attempt.report_loss(text),
            _ => report_to(None, None, text),
        }
    }
}
