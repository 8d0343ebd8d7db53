//! Runs the remote steps of an engine's workflows.

use crate::fields::{Field, Fields};
use crate::session::{Session, Setup};
use crate::step::{StepCode, step_code};
use crate::{ContextPropagator, Failure, Payload, RemoteStep, Result, Step, kind};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::pin::pin;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// A program that runs remote steps. Its host polls the engine's HTTP API, and waits through outages.
///
/// ```no_run
/// use fusee::{RemoteStep, StepWorker};
///
/// const DOUBLE: RemoteStep<i64, i64> = RemoteStep::new("maths", "double");
///
/// # async fn work() -> Result<(), fusee::Failure> {
/// let worker = StepWorker::new().url("http://127.0.0.1:7118").slots(8);
/// worker.step(DOUBLE, async |_, number| Ok(2 * number)).run(tokio::signal::ctrl_c()).await
/// # }
/// ```
#[must_use]
pub struct StepWorker<S = ()> {
    setup: Setup,
    steps: Vec<((String, String), StepCode)>,
    drain: Option<Duration>,
    state: PhantomData<fn(S)>,
}

impl StepWorker {
    /// Returns a worker whose steps share no state.
    pub fn new() -> Self {
        Self::with_state(())
    }
}

impl Default for StepWorker {
    fn default() -> Self {
        Self::new()
    }
}

impl<S> StepWorker<S> {
    /// Returns a worker whose steps get a state from [`Step::state`].
    pub fn with_state(state: S) -> Self
    where
        S: Send + Sync + 'static,
    {
        let setup = Setup::new(Arc::new(state), vec!["work"]);
        Self { setup, steps: Vec::new(), drain: None, state: PhantomData }
            .option("urls", Field::List(Vec::new()))
    }

    pub(crate) fn option(mut self, name: &'static str, value: impl Into<Field>) -> Self {
        self.setup.open = self.setup.open.work(Fields::one(name, value));
        self
    }

    /// Adds an address of the HTTP API. Add one for each replica.
    pub fn url(self, url: &str) -> Self {
        self.option("urls", vec![url])
    }

    /// Adds a step with its function.
    pub fn step<I: Payload, O: Payload, F: Future<Output = Result<O>> + Send + 'static>(
        mut self,
        step: RemoteStep<I, O>,
        function: impl Fn(Step<S>, I) -> F + Send + Sync + 'static,
    ) -> Self {
        self.steps.push(((step.pool.to_string(), step.name().into()), step_code(function)));
        self.option("steps", vec![Fields::one("pool", &*step.pool).with("name", step.name())])
    }

    /// Sets how long a shutdown waits for running functions. The default is 10 seconds.
    pub fn drain(mut self, drain: Duration) -> Self {
        self.drain = Some(drain);
        self
    }

    /// Surrounds each attempt with the context that its run's headers carry.
    pub fn context_propagator(mut self, propagator: impl ContextPropagator) -> Self {
        self.setup.propagator = Some(Arc::new(propagator));
        self
    }

    /// Sets the command that starts the host, as [`Config::command`](crate::Config::command) does.
    pub fn command(mut self, command: Command) -> Self {
        self.setup.command = Some(command);
        self
    }

    /// Runs steps until `shutdown` ends, and then drains. It fails if the API refuses it or its host dies.
    /// Then call `std::process::exit`, because the end of `main` would wait for a step that blocks.
    pub async fn run(mut self, shutdown: impl Future) -> Result<(), Failure> {
        let (count, steps) = (self.steps.len(), BTreeMap::from_iter(self.steps));
        if steps.len() < count.max(1) {
            return Err(Failure::new(
                kind::CONFIG,
                "a step worker needs at least one step, and each step only once",
            ));
        }
        self.setup.steps =
            Box::new(move |attempt| steps.get(&(attempt.pool.clone(), attempt.name.clone())).cloned());
        let mut shutdown = pin!(shutdown);
        let owner = tokio::select! {
            owner = Session::open(self.setup) => owner?,
            _ = &mut shutdown => return Ok(()),
        };
        tokio::select! {
            _ = owner.0.ended() => {}
            _ = shutdown => {}
        }
        owner.0.close(self.drain).await
    }
}

opaque_debug!(StepWorker<S>);
