//! Calls from outside a workflow. A call with options is a builder, which you send with `.await`.
//!
//! Dropping a call, as `tokio::time::timeout` does, only ends the wait. The call may still take effect.

/// Declares the builder of a call, and what awaiting it does.
macro_rules! calls {
    ($(
        $(#[$doc:meta])+
        $kind:ident $(<$parameter:ident>)? { $($field:ident: $type:ty),* } -> $output:ty = |$call:ident| $send:expr;
    )+) => {$(
        $(#[$doc])+
        #[must_use = "a call does nothing unless you await it"]
        pub struct $kind$(<$parameter>)? {
            request: Request,
            $($field: $type,)*
        }

        impl$(<$parameter: crate::Payload>)? IntoFuture for $kind$(<$parameter>)? {
            type Output = Result<$output, Failure>;
            type IntoFuture = crate::BoxFuture<$output>;

            fn into_future(self) -> Self::IntoFuture {
                let $call = self;
                Box::pin(async move { $send })
            }
        }

        opaque_debug!($kind$(<$parameter>)?);
    )+};
}

/// Lets the generated options of some builders set the fields of their requests' bodies.
macro_rules! body_options {
    ($($kind:ident $(<$parameter:ident>)?),+) => {$(
        impl$(<$parameter>)? $kind$(<$parameter>)? {
            pub(crate) fn option(mut self, name: &'static str, value: impl Into<crate::fields::Field>) -> Self {
                self.request = self.request.field(name, value);
                self
            }
        }
    )+};
}

mod admin;
#[cfg(feature = "http")]
mod http;
mod request;
mod run;
mod start;
mod stream;

pub use admin::{Backfill, Limits, PutSchedule, Queues, Schedules, SetLimit, SetQueue, Trigger};
#[cfg(feature = "http")]
pub use http::HttpConfig;
pub(crate) use request::error_of_answer;
pub use run::{AcceptedUpdate, Reset, RetryRun, Run, SendSignal, SendUpdate};
pub use start::Start;
pub use stream::{Entry, StreamReader};

use crate::options::SearchValue;
use crate::propagator::AnyPropagator;
use crate::report::RunSummary;
use crate::reporter::{Reporter, report_to};
use crate::session::Session;
use crate::{Failure, Payload, values};
use request::Request;
use std::collections::VecDeque;
use std::sync::Arc;

/// Starts, finds and completes runs. Its clones share one connection.
#[derive(Clone)]
pub struct Client {
    transport: Transport,
    propagator: Option<Arc<dyn AnyPropagator>>,
}

#[derive(Clone)]
enum Transport {
    Host(Arc<Session>),
    #[cfg(feature = "http")]
    Http(Arc<http::Http>),
}

impl Reporter for Client {
    fn report_loss(&self, text: &str) -> Result<(), Failure> {
        match &self.transport {
            Transport::Host(session) => report_to(Some(session), None, text),
            #[cfg(feature = "http")]
            Transport::Http(_) => report_to(None, None, text),
        }
    }
}

impl Client {
    pub(crate) fn of(session: Arc<Session>) -> Self {
        Self { propagator: session.setup.propagator.clone(), transport: Transport::Host(session) }
    }

    /// Lists the runs that match a search query, newest first. An empty query matches all.
    pub fn list(&self, query: &str) -> RunList {
        self.list_matching(query, &[])
    }

    /// Like [`Self::list`] for the runs that also have some exact search attributes, as in
    /// `client.list_matching("", &[("customer", name.into())])`. Pass untrusted values so. Unlike the query,
    /// they may name an attribute that no run has yet.
    pub fn list_matching(&self, query: &str, attributes: &[(&str, SearchValue)]) -> RunList {
        RunList { request: Some(self.search("runs", query, attributes)), page: VecDeque::new() }
    }

    /// Returns how many runs match a search query.
    pub async fn count(&self, query: &str) -> Result<u64, Failure> {
        self.count_matching(query, &[]).await
    }

    /// Returns how many runs [`Self::list_matching`] would list.
    pub async fn count_matching(
        &self,
        query: &str,
        attributes: &[(&str, SearchValue)],
    ) -> Result<u64, Failure> {
        self.search("count", query, attributes).send().await?.get("total")
    }

    fn search(&self, route: &str, query: &str, attributes: &[(&str, SearchValue)]) -> Request {
        let mut json = Vec::new();
        SearchValue::fields(attributes.iter().cloned()).write(&mut json);
        let json = (!attributes.is_empty()).then(|| String::from_utf8_lossy(&json));
        self.request("GET", &[route]).query("query", Some(query)).query("match", json)
    }

    /// Gives a [completion](crate::Ctx::completion) its result.
    pub async fn complete<T: Payload>(&self, token: &str, value: &T) -> Result<(), Failure> {
        self.request("POST", &["completions", token])
            .value(values::encode(value, self))
            .send()
            .await
            .map(drop)
    }

    /// Makes a completion fail with [`kind::COMPLETION_FAILED`](crate::kind::COMPLETION_FAILED).
    pub async fn fail(&self, token: &str, message: &str) -> Result<(), Failure> {
        self.request("POST", &["completions", token, "fail"]).field("message", message).send().await.map(drop)
    }

    /// Reports that the work of a completion continues. The details may be `&()`.
    pub async fn heartbeat<T: Payload>(&self, token: &str, details: &T) -> Result<(), Failure> {
        self.request("POST", &["completions", token, "heartbeat"])
            .value(values::encode(details, self))
            .send()
            .await
            .map(drop)
    }
}

/// The runs of [`Client::list`], which it fetches one page at a time.
#[must_use]
pub struct RunList {
    request: Option<Request>,
    page: VecDeque<RunSummary>,
}

impl RunList {
    /// Returns the next run, or `None` after the last. Dropping the future loses no run.
    pub async fn next(&mut self) -> Result<Option<RunSummary>, Failure> {
        while let Some(request) = self.request.as_ref().filter(|_| self.page.is_empty()) {
            let mut answer = request.clone().send().await?;
            let cursor: Option<String> = answer.get("cursor")?;
            self.page = answer.get("runs")?;
            self.request = cursor.map(|cursor| request.clone().query("cursor", Some(cursor)));
        }
        Ok(self.page.pop_front())
    }
}

opaque_debug!(Client, RunList);
