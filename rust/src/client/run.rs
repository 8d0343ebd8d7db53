//! The handle of a run.

use super::Client;
use super::request::{Request, foreign};
use crate::fields::{Field, Json};
use crate::options::ResetPoint;
use crate::report::{JournalEntry, ResetResult, RunInfo, RunTree};
use crate::{Failure, Payload, Query, Signal, Update, Workflow, incoming, kind, outgoing, values};
use std::fmt::{self, Debug};
use std::marker::PhantomData;

/// The handle of a run whose result is a `T`.
///
/// The handle of a start names one run. Results and messages follow it through continue-as-new, but
/// `describe`, `journal`, `retry`, `reset` and `delete` do not. [`Client::get`] reaches the newest run.
pub struct Run<T> {
    client: Client,
    id: String,
    ordinal: Option<u64>,
    pub(super) is_new: bool,
    pub(super) input_differs: bool,
    output: PhantomData<fn() -> T>,
}

impl Client {
    /// Returns a handle whose calls go to the newest run of an ID. The workflow only gives it its type.
    pub fn get<I, O>(&self, _workflow: Workflow<I, O>, id: &str) -> Run<O> {
        Run {
            client: self.clone(),
            id: id.into(),
            ordinal: None,
            is_new: false,
            input_differs: false,
            output: PhantomData,
        }
    }
}

impl<T> Run<T> {
    /// Returns the workflow ID.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the number of the run among those of its ID, if the handle names one run.
    pub fn ordinal(&self) -> Option<u64> {
        self.ordinal
    }

    /// Returns a handle of another run of this ID.
    #[must_use]
    pub fn with_ordinal(&self, ordinal: u64) -> Self {
        Self { ordinal: Some(ordinal), is_new: false, input_differs: false, ..self.clone() }
    }

    /// Reports whether the start has created this run, and not found it.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// Reports whether the start has found a run with another input.
    pub fn input_differs(&self) -> bool {
        self.input_differs
    }

    pub(super) fn request(&self, method: &'static str, path: &[&str]) -> Request {
        self.client.request(method, &[&["runs", &self.id], path].concat()).query("run", self.ordinal)
    }

    /// Waits for the end of the run, and returns its result or a [`kind::WORKFLOW`]. The cause of a
    /// [`kind::WORKFLOW_FAILED`] is the workflow's own error. A run that is held has not ended.
    pub async fn result(&self) -> Result<T, Failure>
    where
        T: Payload,
    {
        let mut request = self.request("GET", &["result"]).waiting();
        request.direct = Some(outgoing::result_message(&self.id).ordinal(self.ordinal));
        values::decode(&result_of(request, &self.id).await?)
    }

    /// Sends a signal.
    pub fn signal<V: Payload>(&self, signal: Signal<V>, value: &V) -> SendSignal {
        SendSignal {
            request: self
                .request("POST", &["signals", signal.name()])
                .value(values::encode(value, &self.client)),
        }
    }

    /// Returns the answer of a query's handler. A run that has ended answers too.
    pub async fn query<I: Payload, O: Payload>(&self, query: Query<I, O>, input: &I) -> Result<O, Failure> {
        let request =
            self.request("POST", &["queries", query.name()]).value(values::encode_input(input, &self.client));
        values::decode(&request.send().await?.take("result"))
    }

    /// Sends an update, and waits for its result.
    pub fn update<I: Payload, O>(&self, update: Update<I, O>, input: &I) -> SendUpdate<O> {
        let request = self
            .request("POST", &["updates", update.name(), "start"])
            .value(values::encode_input(input, &self.client));
        SendUpdate { request: request.waiting(), update: self.get_update(update, "") }
    }

    /// Returns the handle of an update that was sent earlier.
    pub fn get_update<I, O>(&self, update: Update<I, O>, id: &str) -> AcceptedUpdate<O> {
        let results = self.request("GET", &["updates", update.name(), "results"]).waiting();
        AcceptedUpdate { results, id: id.into(), output: PhantomData }
    }

    /// Returns the run's status, what it waits for, and why it is held.
    pub async fn describe(&self) -> Result<RunInfo, Failure> {
        self.request("GET", &[]).report().await
    }

    /// Returns the run's operations, in the order of their calls.
    pub async fn journal(&self) -> Result<Vec<JournalEntry>, Failure> {
        self.request("GET", &["journal"]).send().await?.get("entries")
    }

    /// Returns the run with those that are linked to it, such as its children.
    pub async fn tree(&self) -> Result<RunTree, Failure> {
        self.request("GET", &["tree"]).report().await
    }

    /// Asks the run to stop. Its code can clean up.
    pub async fn cancel(&self, reason: &str) -> Result<(), Failure> {
        self.request("POST", &["cancel"]).control(reason).await
    }

    /// Ends the run at once, without cleanup.
    pub async fn terminate(&self, reason: &str) -> Result<(), Failure> {
        self.request("POST", &["terminate"]).control(reason).await
    }

    /// Keeps the run from making progress until [`Self::resume`].
    pub async fn pause(&self, reason: &str) -> Result<(), Failure> {
        self.request("POST", &["pause"]).control(reason).await
    }

    /// Lets a paused run go on.
    pub async fn resume(&self, reason: &str) -> Result<(), Failure> {
        self.request("POST", &["resume"]).control(reason).await
    }

    /// Continues a failed or held run without repeating its finished steps.
    pub fn retry(&self) -> RetryRun<T> {
        RetryRun {
            request: self.request("POST", &["retry"]).field("reason", Field::Absent),
            run: self.clone(),
        }
    }

    /// Starts the next run from an earlier position of this one.
    pub fn reset(&self, to: impl Into<ResetPoint>) -> Reset {
        Reset { request: self.request("POST", &["reset"]).field("to", to.into().0) }
    }

    /// Deletes a run that has ended.
    pub async fn delete(&self, reason: &str) -> Result<(), Failure> {
        // With the ordinal, a repeated request cannot delete the run before this one.
        let ordinal = match self.ordinal {
            Some(ordinal) => ordinal,
            None => self.request("GET", &[]).send().await?.get("ordinal")?,
        };
        self.with_ordinal(ordinal).request("DELETE", &[]).control(reason).await
    }
}

async fn result_of(request: Request, id: &str) -> Result<Json, Failure> {
    loop {
        let mut answer = request.clone().send().await?;
        let status: String = answer.get("status")?;
        let error = answer.get::<Option<incoming::Error>>("failure")?.or(answer.get("error")?);
        return match (&*status, error.as_ref().map(Failure::recorded)) {
            ("running", _) => continue,
            ("completed", _) => Ok(answer.take("result")),
            ("failed", Some(cause)) => {
                Err(Failure::new(kind::WORKFLOW_FAILED, format!("run {id} failed: {cause}"))
                    .with_cause(cause))
            }
            (_, Some(end)) => Err(Failure::new(
                end.kind(),
                format!("run {id} has the status {status}: {end}").trim_end_matches(": "),
            )),
            (_, None) => Err(foreign("a status without an error", &Json(status))),
        };
    }
}

impl<T> Clone for Run<T> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone(), id: self.id.clone(), ..*self }
    }
}

impl<T> Debug for Run<T> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Run").field("id", &self.id).field("ordinal", &self.ordinal).finish_non_exhaustive()
    }
}

calls! {
    /// A signal on its way. Awaiting it returns once the signal is durable.
    SendSignal {} -> () = |call| call.request.send().await?.refuse_if("input_differs").map(drop);
    /// An update on its way. The validator's error is the cause of a [`kind::UPDATE_REJECTED`], and the
    /// handler's error that of a [`kind::UPDATE_FAILED`].
    SendUpdate<T> { update: AcceptedUpdate<T> } -> T = |call| call.accepted().await?.result().await;
    /// The retry of a run. It returns the run that goes on, which after a failure is a new one.
    RetryRun<T> { run: Run<T> } -> Run<T> = |call| Ok(call.run.with_ordinal(call.request.send().await?.get("ordinal")?));
    /// The reset of a run.
    Reset {} -> ResetResult = |call| call.request.report().await;
}
body_options!(RetryRun<T>, Reset);

impl SendSignal {
    /// Makes the call safe to repeat, because a run takes each ID once.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.request.key = Some(id.into());
        self
    }

    /// Has a server store the signal even while no worker is connected.
    pub fn without_worker(self) -> Self {
        Self { request: self.request.query("wait_for_worker", Some(false)) }
    }
}

impl<T> SendUpdate<T> {
    /// Makes the call safe to repeat, because a run takes each ID once.
    pub fn id(mut self, id: impl Into<String>) -> Self {
        self.request.key = Some(id.into());
        self
    }

    /// Sends the update, and waits only until the run accepts it.
    pub async fn accepted(self) -> Result<AcceptedUpdate<T>, Failure> {
        let mut answer = self.request.send().await?.refuse_if("input_differs")?;
        let results = self.update.results.query("run", answer.get::<Option<u64>>("ordinal")?);
        Ok(AcceptedUpdate { results, id: answer.get("update_id")?, output: PhantomData })
    }
}

/// An update whose handler has begun.
pub struct AcceptedUpdate<T> {
    results: Request,
    id: String,
    output: PhantomData<fn() -> T>,
}

impl<T: Payload> AcceptedUpdate<T> {
    /// Returns the ID for [`Run::get_update`].
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Waits for the end of the handler.
    pub async fn result(&self) -> Result<T, Failure> {
        let mut request = self.results.clone();
        request.path.push(self.id.clone());
        values::decode(&request.send().await?.take("result"))
    }
}

opaque_debug!(AcceptedUpdate<T>);
