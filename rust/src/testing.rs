//! Runs workflows inside `cargo test`, on the real engine with a simulated machine.
//!
//! The clock jumps whenever the test waits for a run, so a month takes no time. At the end of a test, the
//! engine replays each run 20 times, and the test fails if a call, an input or a result differs.
//!
//! ```
//! use fusee::{Config, Ctx, Workflow, testing};
//! use std::time::Duration;
//!
//! const REMIND: Workflow<(), ()> = Workflow::new("remind");
//!
//! # #[tokio::main] async fn main() {
//! let remind = REMIND.define(async |ctx: Ctx, ()| ctx.sleep("a month", Duration::from_hours(720)).await);
//! testing::run(Config::new().workflow(remind), async |engine| {
//!     Ok(engine.start(REMIND, "ada", &()).await?.result().await?)
//! })
//! .await;
//! # }
//! ```

use crate::diagnostics::{catch_async, lock};
use crate::fields::{Field, Fields, Json};
use crate::incoming::{HostMessage, SimulationReport, StepCall};
use crate::options::groups;
use crate::serving::ServedSteps;
use crate::step::{Attempt, StepCode, step_code};
use crate::{
    Client, Config, Engine, Error, Failure, Payload, Result, Serving, Step, Timestamp, kind, outgoing, values,
};
use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::mem::take;
use std::ops::Deref;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

const REPLAYS: u32 = 20;

groups! {
    /// The probability of each fault, from 0 to 1. The seed decides where the faults occur.
    #[derive(Default)]
    Faults;
}

/// A simulated engine. It dereferences to a [`Client`], and its own methods panic at an error.
pub struct TestEngine<S = ()> {
    engine: Engine,
    stubs: Arc<Mutex<Stubs>>,
    state: PhantomData<fn(S)>,
}

#[derive(Default)]
struct Stubs {
    by_name: BTreeMap<String, StepCode>,
    /// These fail the test even if the workflow handles the step's error.
    misuses: BTreeSet<String>,
}

/// Runs a test on an engine without faults, and panics if it fails. It ignores the configuration's `dir`.
pub async fn run<S>(config: Config<S>, test: impl AsyncFnOnce(&TestEngine<S>) -> Result<()>) {
    let engine = TestEngine::open(config, Faults::default()).await;
    engine.verify(catch_async(test(&engine)).await).await;
}

/// Like [`run`], but with faults, once for each seed and each time on an empty engine.
///
/// ```
/// # use fusee::{Config, Workflow};
/// use fusee::testing::{self, Faults};
///
/// # const CHECKOUT: Workflow<u64, String> = Workflow::new("checkout");
/// # async fn test(config: Config) {
/// testing::run_seeds(config, Faults::default().crash(0.2), 0..10, async |engine| {
///     engine.stub("charge", async |_, _: u64| Ok("payment-1".to_owned()));
///     engine.start(CHECKOUT, "order-7", &990).await?.result().await?;
///     assert_eq!(engine.effects::<u64>("charge").await, [990]);
///     Ok(())
/// })
/// .await;
/// # }
/// ```
pub async fn run_seeds<S>(
    config: Config<S>,
    faults: Faults,
    seeds: impl IntoIterator<Item = u64>,
    mut test: impl AsyncFnMut(&TestEngine<S>) -> Result<()>,
) {
    let mut seeds = seeds.into_iter().peekable();
    assert!(seeds.peek().is_some(), "the test needs at least one seed");
    let engine = TestEngine::open(config, faults).await;
    for seed in seeds {
        engine.ask(outgoing::reseed_message(seed)).await;
        engine.engine.owner.0.setup.served.clear();
        engine.verify(catch_async(test(&engine)).await).await;
    }
}

/// Checks that the workflows can continue the runs that `fusee export` has written. It calls no step.
///
/// It panics for a run that would be held or has no code, and if there is no run. It prints each run whose
/// code now passes another input, which a deploy may do. A value whose optional field seems renamed is the
/// diagnostic `likely-rename`, at which it panics unless [`Config::strict`] is off.
pub async fn replay<S>(config: Config<S>, export: impl AsRef<Path>) {
    let config = config.option("dir", Field::of(&())).option("replay", export.as_ref());
    let engine = Engine::open(config).await.expect("cannot replay the export");
    let found = engine.owner.0.replayed.get().expect("the path of the export is empty");
    found.changed_inputs.iter().for_each(|(run, text)| eprintln!("fusee: run {run}: {text}"));
    let without_code =
        found.without_code.iter().map(|run| format!("run {run} needs another workflow or version"));
    let problems: Vec<_> =
        found.different.iter().map(|(run, text)| format!("run {run}: {text}")).chain(without_code).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(
        found.same > 0 || !found.changed_inputs.is_empty(),
        "{} has no run to replay",
        export.as_ref().display()
    );
}

/// Like [`replay`], but leaves out the runs that have ended, which no engine continues.
pub async fn replay_open<S>(mut config: Config<S>, export: impl AsRef<Path>) {
    config.setup.features.push("open_only");
    replay(config, export).await;
}

/// Lets a stub take simulated time, as for a timeout or a race.
pub async fn sleep<S>(step: &Step<S>, duration: Duration) -> Result<()> {
    let attempt = &step.attempt;
    let session = attempt.session.as_ref().filter(|session| session.is_simulated());
    let session = session
        .ok_or_else(|| Error::new(kind::CONFIG, "only a step of a test engine can take simulated time"))?;
    attempt.flush_heartbeat();
    let skipped = session.ask(outgoing::skip_message(duration).token(attempt.message.token)).await;
    skipped.map(drop).map_err(|error| Error(if step.is_stopped() { attempt.stop_error() } else { error }))
}

/// Returns a first attempt with which a test can call a step's function without an engine. It discards
/// heartbeats and the items of streams.
pub fn step<S: Send + Sync + 'static>(state: S, key: &str) -> Step<S> {
    let message = HostMessage { key: key.into(), attempt: 1, ..HostMessage::default() };
    Step::of(Attempt::new(None, Arc::new(state), message, 0))
}

fn stub_of(stubs: &Arc<Mutex<Stubs>>, served: &ServedSteps, attempt: &HostMessage) -> Option<StepCode> {
    let (stub, stubs, name) =
        (lock(stubs).by_name.get(&attempt.name).cloned(), stubs.clone(), attempt.name.clone());
    if stub.is_none() && (attempt.pool.is_empty() || served.code_of(attempt).is_some()) {
        return None;
    }
    Some(Arc::new(move |attempt| {
        let (stub, stubs, name) = (stub.clone(), stubs.clone(), name.clone());
        Ok(Box::pin(async move {
            let missing = || {
                Failure::new(kind::CONFIG, "a remote step needs a stub, or a call of `serve` for its pool")
                    .non_retryable()
            };
            let outcome =
                catch_async(async { Ok(stub.ok_or_else(missing)?(attempt)?.await) }).await.flatten();
            outcome.inspect_err(|error| {
                _ = lock(&stubs).misuses.insert(format!("the stub of {name:?}: {error}"))
            })?
        }))
    }))
}

impl<S> TestEngine<S> {
    async fn open(config: Config<S>, faults: Faults) -> Self {
        let mut config = config.dir(":memory:").option("simulation", Fields::one("faults", faults));
        let stubs = Arc::default();
        let (shared, served) = (Arc::clone(&stubs), config.setup.served.clone());
        config.setup.features.push("simulation");
        config.setup.steps = Box::new(move |attempt| stub_of(&shared, &served, attempt));
        Self {
            engine: Engine::open(config).await.expect("cannot open the test engine"),
            stubs,
            state: PhantomData,
        }
    }

    async fn ask(&self, question: Fields) -> Json {
        self.engine.owner.0.ask(question).await.expect("the test engine has failed").body
    }

    async fn report(&self, replays: u32) -> SimulationReport {
        serde_json::from_str(&self.ask(outgoing::report_message().replays(replays)).await.0)
            .expect("the host sends a report")
    }

    async fn verify(&self, outcome: Result<Result<()>, Failure>) {
        let (report, stubs) = (self.report(REPLAYS).await, take(&mut *lock(&self.stubs)));
        for name in stubs.by_name.keys().filter(|name| report.calls.iter().all(|call| call.name != **name)) {
            self.engine.owner.0.warn("unused-stub", &format!("no step has used the stub {name:?}"));
        }
        let own = outcome.map_err(Error).flatten().err();
        let own = own.map(|error| format!("{error:?}\nat {}", error.stack().unwrap_or("an unknown line")));
        let mut problems: Vec<_> = own.into_iter().chain(stubs.misuses).chain(report.problems).collect();
        let mut runs = self.list("");
        // If the simulation has given up, the list fails and the report says why.
        while let Ok(Some(run)) = runs.next().await {
            let held = run.held.filter(|_| run.closed_at.is_none());
            problems.extend(
                held.map(|why| {
                    format!("run {} is held ({why}); terminate it if the test expects that", run.id)
                }),
            );
        }
        assert!(problems.is_empty(), "{}\n\n{}", problems.join("\n"), report.trace);
    }

    /// Replaces the function of every step with a name. Its retries and timeouts still apply. A remote
    /// step needs a stub unless it is served. A panic in a stub, such as a failed assertion, fails the test.
    pub fn stub<I: Payload, O: Payload, F: Future<Output = Result<O>> + Send + 'static>(
        &self,
        step: &str,
        function: impl Fn(Step<S>, I) -> F + Send + Sync + 'static,
    ) {
        lock(&self.stubs).by_name.insert(step.into(), step_code(function));
    }

    /// Like [`Engine::serve`]. A served step runs unless it has a stub, and the slots limit nothing.
    pub async fn serve(&self, serving: Serving<S>)
    where
        S: 'static,
    {
        self.engine.serve(serving).await.expect("cannot serve the steps");
    }

    /// Moves the clock, fires the timers on the way, and returns the new time. Zero only reads the clock.
    pub async fn skip(&self, duration: Duration) -> SystemTime {
        Timestamp::from_micros(self.ask(outgoing::skip_message(duration)).await.number().cast_signed()).0
    }

    /// Kills the simulated process. The next one recovers the runs.
    pub async fn crash(&self) {
        self.ask(outgoing::crash_message()).await;
    }

    /// Returns how many simulated processes have ended.
    pub async fn crashes(&self) -> u64 {
        self.report(0).await.crashes
    }

    /// Returns the input of each call of a step's function, with retries and repeats after crashes.
    pub async fn calls<I: Payload>(&self, step: &str) -> Vec<I> {
        self.inputs(|call| call.name == step).await
    }

    /// Like [`Self::calls`], but only the first successful call of each idempotency key. That is what a
    /// service sees if the step passes it [`Step::key`].
    pub async fn effects<I: Payload>(&self, step: &str) -> Vec<I> {
        self.inputs(|call| call.name == step && call.effect).await
    }

    async fn inputs<I: Payload>(&self, is_wanted: impl Fn(&StepCall) -> bool) -> Vec<I> {
        let calls = self.report(0).await.calls.into_iter().filter(is_wanted);
        calls.map(|call| values::decode(&call.input).expect("the step's input has another type")).collect()
    }
}

impl<S> Deref for TestEngine<S> {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.engine
    }
}

opaque_debug!(TestEngine<S>);
