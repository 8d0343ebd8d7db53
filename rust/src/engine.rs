//! Opens and closes an engine.

use crate::fields::{Field, Fields, Json};
use crate::options::{Action, Limit, Queue};
use crate::serving::{self, Serving};
use crate::session::{Owner, Session, Setup};
use crate::values::{self, Check};
use crate::workflow::{Code, Site, code_of};
use crate::{Client, ContextPropagator, Ctx, Failure, Payload, Result, Workflow};
use std::marker::PhantomData;
use std::ops::Deref;
use std::panic::Location;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

/// The untyped code of one version of a workflow.
pub(crate) struct WorkflowCode {
    pub name: String,
    pub version: String,
    pub run: Box<dyn Fn(Json) -> Code + Send + Sync>,
    pub check: Option<Check>,
    pub site: Site,
}

/// One version of a workflow with its code, for [`Config::workflow`].
#[must_use]
pub struct Definition<S = ()> {
    fields: Fields,
    code: WorkflowCode,
    state: PhantomData<fn(S)>,
}

impl<I: Payload, O: Payload> Workflow<I, O> {
    /// Gives the workflow its code. An error of that code fails the run. A panic holds the run, so that it
    /// can go on once the code is fixed.
    #[track_caller]
    pub fn define<S: 'static>(
        &self,
        code: impl AsyncFn(Ctx<S>, I) -> Result<O> + Send + Sync + 'static,
    ) -> Definition<S> {
        let (code, site) = (Arc::new(code), Location::caller());
        let run = Box::new(move |input| {
            let code = code.clone();
            code_of(async move |ctx, input| code(ctx, input).await, input, site)
        });
        let code = WorkflowCode {
            name: self.name().into(),
            version: "1".into(),
            run,
            check: values::check_of::<I>(),
            site,
        };
        Definition { fields: Fields::one("name", self.name()), code, state: PhantomData }
    }
}

impl<S> Definition<S> {
    pub(crate) fn option(mut self, name: &'static str, value: impl Into<Field>) -> Self {
        self.fields = self.fields.with(name, value);
        self.code.version = self.fields.text_of("version").unwrap_or(self.code.version);
        self
    }
}

/// The options of [`Engine::open`].
#[must_use]
pub struct Config<S = ()> {
    pub(crate) setup: Setup,
    state: PhantomData<fn(S)>,
}

impl Config {
    /// Returns a configuration whose steps share no state.
    pub fn new() -> Self {
        Self::with_state(())
    }
}

impl Default for Config {
    fn default() -> Self {
        Self::new()
    }
}

impl<S> Config<S> {
    /// Returns a configuration whose steps get a state from [`Step::state`](crate::Step::state).
    pub fn with_state(state: S) -> Self
    where
        S: Send + Sync + 'static,
    {
        let features = vec!["batches", "busy_poll", "loaded_max", "read", "run_calls"];
        // The digest of the executable is the default build.
        let program = std::env::current_exe().ok().and_then(|path| Some(vec![path.to_str()?.to_owned()]));
        Self { setup: Setup::new(Arc::new(state), features), state: PhantomData }
            .loaded_max(1000)
            .option("step_threads", true)
            .option("program", program)
    }

    pub(crate) fn option(mut self, name: &'static str, value: impl Into<Field>) -> Self {
        self.setup.open.set(name.into(), value.into());
        self
    }

    /// Names a directory, `":memory:"` or the URL of a server. With this and without [`Self::file`], the
    /// engine reads neither `fusee.toml` nor the `FUSEE_*` variables for settings.
    pub fn dir(self, dir: impl AsRef<Path>) -> Self {
        self.option("dir", dir.as_ref())
    }

    /// Names a configuration file.
    pub fn file(self, path: impl AsRef<Path>) -> Self {
        self.option("config", path.as_ref())
    }

    /// Overrides a setting of that file, such as `"api"`, `"build"`, `"cluster"` or `"encryption_key_file"`.
    pub fn setting(self, name: &str, value: impl Into<serde_json::Value>) -> Self {
        self.option("settings", Fields::default().with(name.to_owned(), value.into()))
    }

    /// Makes an error of each diagnostic that can mean a wrong result. It is on by default.
    pub fn strict(self, is_strict: bool) -> Self {
        self.setting("strict", is_strict)
    }

    /// Gives this build no work until it has replayed a sample of the open runs. Replicas and workers do by default.
    pub fn deploy_check(self, is_checked: bool) -> Self {
        self.setting("deploy_check", is_checked)
    }

    /// Sets the action for a diagnostic's code, such as `"unfinished-tasks"`. It outranks [`Self::strict`].
    pub fn diagnostic(self, code: &str, action: Action) -> Self {
        let action = format!("{action:?}").to_lowercase();
        self.option("settings", Fields::one("diagnostics", Fields::default().with(code.to_owned(), action)))
    }

    /// Adds a workflow. Add every version that an open run needs, and none for the client of a server.
    pub fn workflow(mut self, definition: Definition<S>) -> Self {
        let checked = definition.code.check.map(|_| vec![self.setup.workflows.len()]);
        self.setup.workflows.push(definition.code);
        self.option("workflows", vec![definition.fields]).option("checked", checked)
    }

    /// Adds a queue.
    pub fn queue(self, queue: Queue) -> Self {
        self.option("queues", vec![queue])
    }

    /// Registers a limit before a step first uses it.
    pub fn limit(self, limit: Limit) -> Self {
        self.option("limits", vec![limit])
    }

    /// Carries values such as a tenant from each start into the run's steps.
    pub fn context_propagator(mut self, propagator: impl ContextPropagator) -> Self {
        self.setup.propagator = Some(Arc::new(propagator));
        self
    }

    /// Sets the command that starts the host, with its variables and its standard error. The SDK adds the
    /// argument `host`. The default is the first of: the variable `FUSEE_COMMAND`, the bundle in the folder
    /// `fusee` beside the program, and `fusee` on the `PATH`.
    ///
    /// If you redirect its standard error, the host's warnings go both there and to the crate `log`.
    pub fn command(mut self, command: Command) -> Self {
        self.setup.command = Some(command);
        self
    }

    /// Sets how long workflow code may run without waiting, while all other runs stand still. The third
    /// such turn in a row holds its run. The default is two seconds; a debugger needs `Duration::MAX`.
    pub fn turn_timeout(mut self, timeout: Duration) -> Self {
        self.setup.turn_timeout = timeout;
        self
    }

    /// Sets how many runs may be in memory before the engine evicts those that only wait. The default is
    /// 1,000. Raise it if more runs are active at a time, because each eviction costs a replay.
    pub fn loaded_max(self, runs: u32) -> Self {
        self.option("loaded_max", runs)
    }
}

/// This program's workflows together with the host that makes them durable. It dereferences to a [`Client`].
///
/// Dropping it ends the host as a crash would. To let running steps finish, call [`Self::close`] first.
///
/// ```
/// # use fusee::{Config, Engine, Failure, Result};
/// async fn serve(config: Config) -> Result<(), Failure> {
///     let engine = Engine::open(config.dir("data")).await?;
///     // Give engine.client() to your web handlers.
///     tokio::select! {
///         _ = tokio::signal::ctrl_c() => {}
///         _ = engine.ended() => {}
///     }
///     engine.close().await
/// }
/// ```
#[must_use = "dropping the engine ends its host"]
pub struct Engine {
    client: Client,
    pub(crate) owner: Owner,
}

impl Engine {
    /// Starts a host, and returns once its engine is open and continues its runs. Steps run on the caller's
    /// tokio runtime. The SDK installs no signal handler.
    pub async fn open<S>(config: Config<S>) -> Result<Self, Failure> {
        let owner = Session::open(config.setup).await?;
        Ok(Self { client: Client::of(owner.0.clone()), owner })
    }

    /// Returns a client to clone and share. It works for as long as this engine is open.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Runs remote steps for pools until the engine closes, and returns at once. Any engine can serve: a
    /// standalone one, each replica of a group, a worker or a client.
    ///
    /// It fails with [`crate::kind::CONFIG`] if a pool already has one of the steps, or if `S` is not the type of the
    /// engine's state.
    pub async fn serve<S: 'static>(&self, serving: Serving<S>) -> Result<(), Failure> {
        serving::serve(&self.owner.0, serving).await
    }

    /// Waits for running steps, up to the setting `drain` (10 seconds), and ends the host. It kills a host
    /// that takes 30 seconds longer. Open runs go on at the next start, or on another replica or worker.
    pub async fn close(&self) -> Result<(), Failure> {
        self.owner.0.close(None).await
    }

    /// Waits until the host has ended, and fails if it has died. The SDK does not restart it: exit the
    /// program, or open the engine again.
    pub async fn ended(&self) -> Result<(), Failure> {
        self.owner.0.ended().await
    }

    /// Returns the ID of the host's process.
    pub fn host_pid(&self) -> u32 {
        self.owner.0.host.pid
    }
}

impl Deref for Engine {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

opaque_debug!(Definition<S>, Config<S>, Engine);
