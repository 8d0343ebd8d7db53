//! Carries a trace from the caller of a start into the run's steps, with the feature `opentelemetry`.

use crate::fields::Json;
use crate::{BoxFuture, Failure};
use std::collections::BTreeMap;

type Headers = BTreeMap<String, String>;
type Begun = Result<BoxFuture<Json>, Failure>;

/// Returns the headers of the caller's trace.
#[cfg(feature = "opentelemetry")]
pub(crate) fn current() -> Headers {
    let mut headers = std::collections::HashMap::new();
    opentelemetry::global::get_text_map_propagator(|propagator| propagator.inject(&mut headers));
    headers.into_iter().collect()
}

/// Calls a step's function, and has its future polled, within the trace of some headers.
#[cfg(feature = "opentelemetry")]
pub(crate) fn continued(headers: &Headers, function: impl FnOnce() -> Begun) -> Begun {
    use opentelemetry::context::{Context, FutureExt};
    let headers: std::collections::HashMap<_, _> = headers.clone().into_iter().collect();
    let context = opentelemetry::global::get_text_map_propagator(|one| {
        one.extract_with_context(&Context::new(), &headers)
    });
    let _attached = context.clone().attach();
    Ok(Box::pin(function()?.with_context(context)))
}

#[cfg(not(feature = "opentelemetry"))]
pub(crate) fn current() -> Headers {
    Headers::new()
}

#[cfg(not(feature = "opentelemetry"))]
pub(crate) fn continued(_: &Headers, function: impl FnOnce() -> Begun) -> Begun {
    function()
}
