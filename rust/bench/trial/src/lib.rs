//! The Rust side of a trial of `python -m bench.engines.rust`.
//!
//! Each engine has a program of its own. `bench/engines/sdk_trial.py` describes what it must answer.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex};
use std::time::Instant;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::{JoinSet, spawn_blocking};

mod order;
pub use order::Order;

/// Any error ends the trial.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

static BEGAN: LazyLock<Instant> = LazyLock::new(Instant::now);
static NEXT_RUN: AtomicU64 = AtomicU64::new(0);
static STAMPS: Mutex<Vec<f64>> = Mutex::new(Vec::new());

/// The step function of every engine. It returns how many steps its run has left.
pub fn count_down(left: u32) -> u32 {
    STAMPS.lock().unwrap().push(BEGAN.elapsed().as_secs_f64());
    left - 1
}

/// Starts `args[0]` runs of `args[1]` steps at once, and waits for their results.
///
/// `run` takes a run's ID and its number of steps, and returns how many the workflow has counted.
pub async fn burst<F>(args: &[u32], run: impl Fn(String, u32) -> F) -> Result<Value>
where
    F: Future<Output = Result<u32>> + Send + 'static,
{
    STAMPS.lock().unwrap().clear();
    let start = Instant::now();
    let next_id = || format!("run-{}", NEXT_RUN.fetch_add(1, Ordering::Relaxed));
    let runs: JoinSet<_> = (0..args[0]).map(|_| run(next_id(), args[1])).collect();
    let steps = runs.join_all().await.into_iter().sum::<Result<u32>>()?;
    let seconds = start.elapsed().as_secs_f64();
    Ok(json!({"seconds": seconds, "stamps": *STAMPS.lock().unwrap(), "steps": steps}))
}

/// Decodes the program's argument.
pub fn settings<T: DeserializeOwned>() -> Result<T> {
    let usage = "run `python -m bench.engines.rust`, which starts this program";
    Ok(serde_json::from_str(&std::env::args().nth(1).ok_or(usage)?)?)
}

/// Answers requests until the input ends. `answer` takes a request's name and its arguments.
pub async fn serve(answer: impl AsyncFn(&str, &[u32]) -> Result<Value>) -> Result<()> {
    while let Some(line) = spawn_blocking(|| std::io::stdin().lines().next()).await? {
        let mut request: Vec<Value> = serde_json::from_str(&line?)?;
        let name: String = serde_json::from_value(request.remove(0))?;
        let args: Vec<u32> = serde_json::from_value(request.into())?;
        println!("{}", answer(&name, &args).await?);
    }
    Ok(())
}
