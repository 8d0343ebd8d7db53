//! The functions of steps, which the runner can watch and finish.

use crate::fields::{Fields, Value, json};
use fusee::{CompletionToken, Error, Result, Step, Stream};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex, MutexGuard};
use tokio::sync::oneshot;

pub const OUT: Stream<Value> = Stream::new("out");

/// What the request `look` reports, by idempotency key.
#[derive(Default, Serialize)]
pub struct Board {
    running: BTreeMap<String, String>,
    tokens: BTreeMap<String, [String; 2]>,
    #[serde(skip)]
    finishers: BTreeMap<String, oneshot::Sender<()>>,
}

pub fn board() -> MutexGuard<'static, Board> {
    static BOARD: LazyLock<Mutex<Board>> = LazyLock::new(Mutex::default);
    BOARD.lock().unwrap()
}

/// Lets a waiting function go on.
pub fn finish(key: &str) {
    board().running.remove(key);
    board().finishers.remove(key);
}

async fn wait_for_end(step: &Step, plan: &Fields) -> Result<()> {
    if plan.text("ends") == "on_stop" {
        return std::future::pending().await;
    }
    let ((finisher, mut finished), stop) = (oneshot::channel(), step.intercept_stop());
    board().finishers.insert(step.key().into(), finisher);
    board().running.insert(step.key().into(), plan.text("name"));
    let stop = tokio::select! {
        biased;
        _ = &mut finished => return Ok(()),
        stop = stop => stop,
    };
    if plan.text("ends") == "on_finish" {
        finish(step.key());
        return Err(stop);
    }
    board().running.entry(step.key().into()).and_modify(|name| *name += " (stopping)");
    _ = finished.await;
    Ok(())
}

fn fail_as_planned(step: &Step, plan: &Fields) -> Result<()> {
    let text = format!("attempt {} of {}", step.attempt(), plan.text("name"));
    if step.attempt() > plan.or_default("fails") {
        Ok(())
    } else if plan.has("retry_after") {
        Err(Error::new("RetryAfter", format!("retry after {}", plan.text("retry_after")))
            .retry_after(plan.duration("retry_after")))
    } else if plan.is("is_final") {
        Err(Error::new("Refused", text).non_retryable())
    } else {
        Err(Error::new("Declined", text))
    }
}

pub async fn run(step: Step, plan: Fields, input: Value) -> Result<Value> {
    if plan.has("beats") {
        step.heartbeat(&plan.value("beats"))?;
    }
    for item in plan.or_default::<Vec<Value>>("writes") {
        step.write(OUT, &item).await?;
    }
    if plan.has("ends") {
        wait_for_end(&step, &plan).await?;
    }
    fail_as_planned(&step, &plan)?;
    if plan.is("echoes") {
        return Ok(json((
            step.key(),
            step.attempt(),
            input,
            step.last_heartbeat::<Value>()?,
            step.headers(),
        )));
    }
    Ok(plan.value(if plan.has("returns") { "returns" } else { "name" }))
}

pub async fn hand_out(step: Step, plan: Fields, completion: CompletionToken) -> Result<()> {
    fail_as_planned(&step, &plan)?;
    board().tokens.insert(step.key().into(), [plan.text("name"), completion.token]);
    Ok(())
}
