//! The steps that an engine runs for pools.

use crate::diagnostics::lock;
use crate::incoming::HostMessage;
use crate::session::Session;
use crate::step::{StepCode, step_code};
use crate::{Failure, Payload, RemoteStep, Result, Step, kind, outgoing};
use std::any::type_name;
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::sync::Mutex;

/// The steps that [`Engine::serve`](crate::Engine::serve) runs for some pools. `S` is the engine's state.
///
/// ```
/// use fusee::{Engine, Failure, RemoteStep, Result, Serving, Step};
///
/// const DOUBLE: RemoteStep<i64, i64> = RemoteStep::new("maths", "double");
///
/// async fn double(_: Step, number: i64) -> Result<i64> {
///     Ok(2 * number)
/// }
///
/// async fn take_work(engine: &Engine) -> Result<(), Failure> {
///     engine.serve(Serving::pools(["maths"]).step(DOUBLE, double).slots(4)).await
/// }
/// ```
#[must_use]
pub struct Serving<S = ()> {
    pools: BTreeSet<String>,
    steps: Vec<(String, StepCode)>,
    slots: u32,
    state: PhantomData<fn(S)>,
}

impl<S> Serving<S> {
    /// Names the pools. Each step is served in each of them, whatever pool its [`RemoteStep`] names.
    pub fn pools(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            pools: names.into_iter().map(Into::into).collect(),
            steps: Vec::new(),
            slots: 1,
            state: PhantomData,
        }
    }

    /// Adds a step with its function, as [`StepWorker::step`](crate::StepWorker::step) does.
    pub fn step<I: Payload, O: Payload, F: Future<Output = Result<O>> + Send + 'static>(
        mut self,
        step: RemoteStep<I, O>,
        function: impl Fn(Step<S>, I) -> F + Send + Sync + 'static,
    ) -> Self {
        self.steps.push((step.name().into(), step_code(function)));
        self
    }

    /// Sets how many of the functions run at a time. The default is 1.
    pub fn slots(mut self, slots: u32) -> Self {
        self.slots = slots;
        self
    }
}

opaque_debug!(Serving<S>);

/// The functions that an engine serves, by pool and name.
#[derive(Default)]
pub(crate) struct ServedSteps(Mutex<BTreeMap<(String, String), StepCode>>);

impl ServedSteps {
    pub fn code_of(&self, attempt: &HostMessage) -> Option<StepCode> {
        if attempt.pool.is_empty() {
            return None;
        }
        lock(&self.0).get(&(attempt.pool.clone(), attempt.name.clone())).cloned()
    }

    pub fn clear(&self) {
        lock(&self.0).clear();
    }

    /// Adds all steps or none, and returns their keys.
    fn add<S>(&self, serving: &Serving<S>) -> Result<Vec<(String, String)>, Failure> {
        let (mut served, mut added) = (lock(&self.0), BTreeMap::new());
        for pool in &serving.pools {
            for (name, code) in &serving.steps {
                let key = (pool.clone(), name.clone());
                if served.contains_key(&key) || added.insert(key, code.clone()).is_some() {
                    return Err(refusal(format!(
                        "the pool {pool:?} already has a function for the step {name:?}; rename one, or serve \
                         it in another pool"
                    )));
                }
            }
        }
        let keys = added.keys().cloned().collect();
        served.append(&mut added);
        Ok(keys)
    }
}

fn refusal(text: impl Into<String>) -> Failure {
    Failure::new(kind::CONFIG, text)
}

pub(crate) async fn serve<S: 'static>(session: &Session, serving: Serving<S>) -> Result<(), Failure> {
    if !session.setup.state.is::<S>() {
        let state = type_name::<S>();
        return Err(refusal(format!("the served steps take the state `{state}`, which is not the engine's")));
    }
    if serving.slots == 0 {
        return Err(refusal("the number of slots must be at least 1"));
    }
    let served = &session.setup.served;
    let keys = served.add(&serving)?; // An attempt may come before the reply.
    let names: Vec<_> = serving.steps.into_iter().map(|(name, _)| name).collect();
    let message = outgoing::serve_message(Vec::from_iter(serving.pools), names).slots(serving.slots);
    session.ask(message).await.map(drop).map_err(|error| {
        lock(&served.0).retain(|key, _| !keys.contains(key));
        if error.kind() == "ValueError" { refusal(error.to_string()) } else { error }
    })
}
