use crate::services::notify;
use fusee::options::{Retry, Reuse};
use fusee::{CancelReason, Client, Ctx, Error, Result, Signal, Step, Workflow};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

pub const PAYMENT: Workflow<u64, String> = Workflow::new("payment");
pub const DEBOUNCER: Workflow<(), u32> = Workflow::new("debouncer");
pub const MANAGER: Workflow<u32, u32> = Workflow::new("manager");
pub const MIRROR: Workflow<String, String> = Workflow::new("mirror");
pub const DROP_MIRROR: Workflow<String, String> = Workflow::new("drop_mirror");

/// Stands for the function of Sentry that reports an error.
fn capture(error: &Error, workflow: &str, step: &str, attempt: u64) {
    println!("{workflow}/{step}, attempt {attempt}: {error}");
}

async fn call_bank(step: Step, cents: u64) -> Result<String> {
    if step.attempt() < 3 { Err("no answer".into()) } else { Ok(format!("paid {cents}")) }
}

// begin from-temporal/reports
pub async fn reported<I, O, F: Future<Output = Result<O>>>(
    function: impl Fn(Step, I) -> F,
    step: Step,
    input: I,
) -> Result<O> {
    let outcome = function(step.clone(), input).await;
    let is_closing = step.is_draining() || step.cancel_reason() == Some(CancelReason::Shutdown);
    if !is_closing && let Err(error) = &outcome {
        capture(error, step.workflow(), step.name(), step.attempt());
    }
    outcome
}

pub async fn payment(ctx: Ctx, cents: u64) -> Result<String> {
    ctx.step("charge", |step, cents| reported(call_bank, step, cents), &cents)
        .retry(Retry::new(3).initial(Duration::from_secs(10)))
        .await
}
// end from-temporal/reports

// begin from-temporal/debounce
const CHANGED: Signal<()> = Signal::new("changed");

pub async fn debouncer(ctx: Ctx, (): ()) -> Result<u32> {
    let is_dirty = Rc::new(Cell::new(false));
    let shared = is_dirty.clone();
    ctx.on_signal(CHANGED, async move |()| {
        shared.set(true);
        Ok(())
    });
    ctx.sleep("", Duration::ZERO).await?; // The handler gets the signal of the start here.
    let mut syncs = 0;
    while is_dirty.replace(false) {
        ctx.sleep("quiet", Duration::from_mins(1)).await?;
        if !is_dirty.get() {
            ctx.step("notify", notify, &"syncing".into()).await?;
            syncs += 1;
        }
    }
    Ok(syncs)
}

pub async fn mark_changed(client: &Client, id: &str) -> Result<()> {
    client.start(DEBOUNCER, id, &()).reuse(Reuse::Allow).with_signal(CHANGED, &()).await?;
    Ok(())
}
// end from-temporal/debounce

// begin from-temporal/fork
pub const STOP: Signal<()> = Signal::new("stop");

pub async fn manager(ctx: Ctx, day: u32) -> Result<u32> {
    let work = ctx.spawn(async move {
        ctx.step("notify", notify, &format!("day {day}")).await?;
        ctx.sleep("day", Duration::from_hours(24)).await?;
        Ok(day + 1)
    });
    let next_day = tokio::select! {
        next_day = work => next_day?,
        stop = ctx.wait_for(STOP) => return stop.map(|()| day),
    };
    ctx.continue_as_new(MANAGER, &next_day).await
}
// end from-temporal/fork

pub async fn drop_mirror(ctx: Ctx, table: String) -> Result<String> {
    ctx.sleep("grace", Duration::from_hours(1)).await?;
    ctx.step("notify", notify, &format!("dropping {table}")).await?;
    Ok(format!("dropped {table}"))
}

// begin from-temporal/another
pub const DELETED: Signal<()> = Signal::new("deleted");

pub async fn mirror(ctx: Ctx, table: String) -> Result<String> {
    ctx.wait_for(DELETED).await?;
    ctx.child(DROP_MIRROR, &format!("{}-drop", ctx.info().id), &table).await
}
// end from-temporal/another
