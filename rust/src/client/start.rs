//! The start of a run.

use super::request::{Answer, Request};
use super::{Client, Run};
use crate::fields::{Field, Fields, Json};
use crate::options::OnConflict;
use crate::{Failure, Payload, Signal, Update, Workflow, outgoing, values};

calls! {
    /// The start of a run. Awaiting it returns once the start is durable.
    Start<T> { run: Run<T>, input: Input } -> Run<T> = |start| Ok(start.send().await?.0);
}
body_options!(Start<T>);

/// The input of a start or a schedule.
pub(super) struct Input {
    pub value: Field,
    pub is_named: bool,
}

impl Input {
    /// Returns the input as the API takes it: the workflow's arguments by name.
    pub fn arguments(self) -> Field {
        if self.is_named || matches!(self.value, Field::Absent) {
            self.value
        } else {
            Fields::one("input", self.value).into()
        }
    }
}

impl Client {
    /// Starts a run under a workflow ID.
    ///
    /// ```
    /// # use fusee::{Client, Failure, Result, Workflow};
    /// const CHECKOUT: Workflow<u64, String> = Workflow::new("checkout");
    ///
    /// async fn buy(client: &Client, click: &str) -> Result<String, Failure> {
    ///     let run = client.start(CHECKOUT, "order-7", &990).request_id(click).await?;
    ///     run.result().await
    /// }
    /// ```
    pub fn start<I: Payload, O>(&self, workflow: Workflow<I, O>, id: &str, input: &I) -> Start<O> {
        let mut request = self.request("POST", &["runs"]).field("id", id).field("workflow", workflow.name());
        let input = Input { value: request.accept(values::encode_input(input, self)), is_named: false };
        Start { request, run: self.get(workflow, id), input }
    }
}

impl<T> Start<T> {
    /// Makes the start safe to repeat. One with the same workflow ID and request ID returns the same run.
    pub fn request_id(mut self, id: impl Into<String>) -> Self {
        self.request.key = Some(id.into());
        self
    }

    /// Has a server store the start even while no worker is connected.
    pub fn without_worker(self) -> Self {
        Self { request: self.request.query("wait_for_worker", Some(false)), ..self }
    }

    /// Passes the fields of the input as the arguments of a workflow in Python.
    pub fn named_arguments(mut self) -> Self {
        self.input.is_named = true;
        self
    }

    /// Continues the trace of some headers, such as `traceparent`, instead of the caller's. For any
    /// other value, use [`Self::header`] or a [`ContextPropagator`](crate::ContextPropagator).
    pub fn trace(mut self, headers: impl IntoIterator<Item = (String, String)>) -> Self {
        self.request.trace = headers.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect();
        self
    }

    /// Sends a signal to the open run of the ID, and starts a run with it if there is none.
    pub async fn with_signal<V: Payload>(self, signal: Signal<V>, value: &V) -> Result<Run<T>, Failure> {
        let value = values::encode(value, &self.request.client)?;
        Ok(self.with_message("signal", signal.name(), value).send().await?.0)
    }

    /// Like [`Self::with_signal`] for an update, whose result it waits for. If the update is rejected or
    /// fails, the run still exists.
    pub async fn with_update<I: Payload, O: Payload>(
        mut self,
        update: Update<I, O>,
        input: &I,
    ) -> Result<(Run<T>, O), Failure> {
        self.request.waits = true;
        let input = values::encode_input(input, &self.request.client)?;
        let (run, answer) = self.with_message("update", update.name(), input).send().await?;
        Ok((run, values::decode(&answer.refuse_if("update_differs")?.take("result"))?))
    }

    fn with_message(self, field: &'static str, name: &str, value: Json) -> Self {
        let has_choice =
            matches!(&self.request.body, Field::Object(body) if body.get("on_conflict").is_some());
        let start = if has_choice { self } else { self.on_conflict(OnConflict::UseExisting) };
        start.option(field, Fields::one("name", name).value(value))
    }

    async fn send(self) -> Result<(Run<T>, Answer), Failure> {
        let mut answer = with_input(with_context(self.request)?, self.input).send().await?;
        let mut run = self.run.with_ordinal(answer.get("ordinal")?);
        (run.is_new, run.input_differs) = (answer.is("started"), answer.is("input_differs"));
        Ok((run, answer))
    }
}

/// Adds the headers of the caller's context, except those that the start has set itself.
fn with_context(mut request: Request) -> Result<Request, Failure> {
    request.check()?; // In workflow code, this must hold the run before the propagator can fail it.
    if let (Some(propagator), Field::Object(body)) = (&request.client.propagator, &mut request.body) {
        for (name, value) in propagator.headers()? {
            if !matches!(body.get("headers"), Some(Field::Object(own)) if own.get(&name).is_some()) {
                body.set("headers".into(), Fields::default().with(name, value).into());
            }
        }
    }
    Ok(request)
}

fn with_input(mut request: Request, input: Input) -> Request {
    if let Field::Object(body) = &request.body
        && !input.is_named
        && body.names().all(|name| matches!(name, "id" | "workflow" | "version"))
    {
        let field = |name| body.get(name).cloned();
        request.direct = Some(
            outgoing::start_message(field("workflow"), field("id"))
                .version(field("version"))
                .input(input.value.clone()),
        );
    }
    request.field("input", input.arguments())
}
