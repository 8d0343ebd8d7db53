//! What the tests share. Most of them run a *script*: workflow code that is found by its run's ID.

pub use fusee::options::*;
pub use fusee::testing::{self, TestEngine};
pub use fusee::*;
pub use futures_util::FutureExt;
pub use serde::{Deserialize, Serialize};
pub use serde_json::{Value, json};
pub use std::cell::Cell;
pub use std::future::pending;
pub use std::process::Command;
pub use std::rc::Rc;
pub use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
pub use std::sync::{Arc, Mutex};
pub use std::time::{Duration, SystemTime, UNIX_EPOCH};
pub use tokio::{join, select};

use futures_util::future::LocalBoxFuture;
use std::collections::BTreeMap;
use std::fmt::Debug;

pub const SCRIPT: Workflow<i64, Value> = Workflow::new("script");
pub const POKE: Signal<i64> = Signal::new("poke");
pub const ITEMS: Stream<u64> = Stream::new("items");
pub const HOUR: Duration = Duration::from_hours(1);
/// Only a test that hangs takes this long.
const HANG: Duration = Duration::from_mins(2);

pub type Script = Arc<dyn Fn(Ctx, i64) -> LocalBoxFuture<'static, Result<Value>> + Send + Sync>;
pub type Case = for<'a> fn(&'a TestEngine) -> LocalBoxFuture<'a, Result<()>>;

static SCRIPTS: Mutex<BTreeMap<String, Script>> = Mutex::new(BTreeMap::new());
static WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());
static LOG: Log = Log(Mutex::new(Vec::new()));

/// Returns a script. Its value is that of the block, as JSON.
macro_rules! script {
    (|$ctx:pat_param $(, $input:ident)?| $body:expr) => {
        Arc::new(move |$ctx: Ctx, _input| {
            $(let $input: i64 = _input;)?
            async move { Ok($body) }.map(as_json).boxed_local()
        })
    };
}

/// Declares one test that runs some functions on one test engine, because each host takes a second to start.
macro_rules! cases {
    ($($case:ident),+ $(,)?) => {
        #[tokio::test]
        async fn cases() {
            run_cases(config(), &[$((stringify!($case), |engine| $case(engine).boxed_local())),+]).await;
        }
    };
}

/// Like `cases!`, for what a warning lets a run do without `strict`.
macro_rules! lenient_cases {
    ($($case:ident),+ $(,)?) => {
        #[tokio::test]
        async fn lenient_cases() {
            let config = config().strict(false);
            run_cases(config, &[$((stringify!($case), |engine| $case(engine).boxed_local())),+]).await;
        }
    };
}

pub fn as_json(outcome: Result<impl Serialize>) -> Result<Value> {
    outcome.map(|value| json!(value))
}

pub async fn run_cases(config: Config, cases: &[(&str, Case)]) {
    let mut left = cases.iter();
    testing::run_seeds(config, testing::Faults::default(), 0..cases.len() as u64, async |engine| {
        let (name, case) = left.next().unwrap();
        println!("case {name}");
        case(engine).await
    })
    .await;
}

struct Log(Mutex<Vec<String>>);

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        eprintln!("{}", record.args());
        let code = record.key_values().get("code".into()).map(|code| format!(" code={code}"));
        self.0.lock().unwrap().push(format!("{}{}", record.args(), code.unwrap_or_default()));
        if record.level() <= Level::Warn {
            WARNINGS.lock().unwrap().push(record.args().to_string());
        }
    }

    fn flush(&self) {}
}

/// Returns how many lines about a run have a text.
pub fn logged(run: &Run<Value>, text: &str) -> usize {
    let key = format!("{}/", run.id());
    log_lines(|line| line.contains(&key) && line.contains(text)).len()
}

pub fn log_lines(is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    LOG.0.lock().unwrap().iter().filter(|line| is_wanted(line)).cloned().collect()
}

/// Returns the warnings and errors of all tests so far.
pub fn warnings() -> Vec<String> {
    WARNINGS.lock().unwrap().clone()
}

pub fn config() -> Config {
    _ = log::set_logger(&LOG);
    log::set_max_level(log::LevelFilter::Info);
    let run = |ctx: Ctx, input| {
        SCRIPTS.lock().unwrap()[ctx.info().id.split(['+', '@']).next().unwrap()](ctx, input)
    };
    // On a busy machine, unoptimised code can take longer than the default.
    Config::new().dir(":memory:").workflow(SCRIPT.define(run)).turn_timeout(HANG)
}

/// Sets the script of an ID, and of the IDs that continue it with `+` or `@`.
pub fn deploy(id: &str, script: Script) {
    SCRIPTS.lock().unwrap().insert(id.into(), script);
}

pub fn new_id() -> String {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    format!("test-{}", COUNT.fetch_add(1, SeqCst))
}

pub fn start(client: &Client, script: Script) -> fusee::client::Start<Value> {
    let id = new_id();
    deploy(&id, script);
    client.start(SCRIPT, &id, &0)
}

pub async fn result_of(client: &Client, script: Script) -> Result<Value, Failure> {
    start(client, script).await?.result().await
}

pub async fn echo<T>(_: Step, value: T) -> Result<T> {
    Ok(value)
}

/// Calls a step that leaves its name for `marks`.
#[track_caller]
pub fn mark(ctx: Ctx, name: &str) -> operation::StepCall<()> {
    ctx.step(name, echo, &())
}

/// Returns the names of the marks that have completed.
pub async fn marks(run: &Run<Value>) -> String {
    let steps = run
        .journal()
        .await
        .unwrap()
        .into_iter()
        .filter(|one| one.kind == "step" && one.outcome.as_deref() == Some("null"));
    steps.map(|one| one.name).collect::<Vec<_>>().join(" ")
}

#[track_caller]
pub fn hours(ctx: Ctx, count: u32) -> operation::Operation {
    ctx.sleep("", HOUR * count)
}

pub fn sold_out<T>() -> Result<T> {
    Err(Error::new("SoldOut", "sold out"))
}

#[track_caller]
pub fn fail_with(ctx: Ctx, error: fn() -> Result<()>) -> operation::StepCall<()> {
    ctx.step("fail", move |_, ()| async move { error() }, &())
}

#[track_caller]
pub fn assert_is<T: Debug>(outcome: Result<T, Failure>, kinds: &[&str]) {
    assert!(
        outcome.as_ref().is_err_and(|error| kinds.iter().all(|kind| error.is(kind))),
        "{outcome:?} is not {kinds:?}"
    );
}

#[track_caller]
pub fn assert_has(text: impl ToString, parts: &[&str]) {
    let text = text.to_string();
    assert!(parts.iter().all(|part| text.contains(part)), "{text:?} lacks one of {parts:?}");
}

pub async fn eventually(mut holds: impl AsyncFnMut() -> bool) {
    let began = std::time::Instant::now();
    while !holds().await {
        assert!(began.elapsed() < HANG, "the condition never held");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub async fn held_text(run: &Run<Value>) -> String {
    eventually(async || {
        run.describe().await.map(|info| info.held.is_some() || info.closed_at.is_some()).unwrap()
    })
    .await;
    run.describe().await.unwrap().held_text.expect("the run has ended")
}

pub fn fusee(arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::var("FUSEE_COMMAND").unwrap_or("fusee".into()));
    command.args(arguments);
    command
}

pub fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-ec", script]);
    command
}

#[track_caller]
pub fn succeed(mut command: Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}

pub fn free_address() -> String {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

pub struct TempDir(pub String);

impl TempDir {
    pub fn new() -> Self {
        let path = std::env::temp_dir().join(format!("fusee-{}-{}", std::process::id(), new_id()));
        std::fs::create_dir(&path).unwrap();
        Self(path.display().to_string())
    }

    pub fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.0)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Calls a function when it is dropped.
pub struct OnDrop<F: FnMut()>(pub F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
