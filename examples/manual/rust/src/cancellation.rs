use crate::services::{charge, refund, release, reserve, ship};
use fusee::options::Retry;
use fusee::{Client, Ctx, Result, Workflow};
use std::time::Duration;

pub const PURCHASE: Workflow<String, String> = Workflow::new("purchase");
pub const RENTAL: Workflow<u64, ()> = Workflow::new("rental");

// begin cancellation/saga
enum Undo {
    Release(String),
    Refund(String),
}

pub async fn purchase(ctx: Ctx, item: String) -> Result<String> {
    let mut undo = Vec::new();
    let steps = async {
        ctx.step("reserve", reserve, &item).await?;
        undo.push(Undo::Release(item.clone()));
        let payment = ctx.step("charge", charge, &990).await?;
        undo.push(Undo::Refund(payment));
        ctx.step("ship", ship, &item).await
    };
    let receipt = steps.await;
    if receipt.is_err() {
        ctx.shield(move || compensate(ctx, undo)).await?;
    }
    receipt
}

async fn compensate(ctx: Ctx, undo: Vec<Undo>) -> Result<()> {
    for action in undo.iter().rev() {
        let step = match action {
            Undo::Release(item) => ctx.step("release", release, item),
            Undo::Refund(payment) => ctx.step("refund", refund, payment),
        };
        step.retry(Retry::new(None).max(Duration::from_mins(5))).await?;
    }
    Ok(())
}
// end cancellation/saga

// begin cancellation/cleanup
pub async fn rental(ctx: Ctx, cents: u64) -> Result<()> {
    let payment = ctx.shield(move || ctx.step("charge", charge, &cents)).await?;
    match ctx.sleep("rent", Duration::from_hours(7 * 24)).await {
        Err(error) if error.is_cancelled() => {
            ctx.shield(move || ctx.step("refund", refund, &payment)).await?;
            Err(error)
        }
        outcome => outcome,
    }
}
// end cancellation/cleanup

pub async fn cancel(client: &Client) -> Result<()> {
    // begin cancellation/cancel
    client.get(RENTAL, "rental-1").cancel("plans changed").await?;
    // end cancellation/cancel
    Ok(())
}

pub async fn terminate(client: &Client) -> Result<()> {
    // begin cancellation/terminate
    client.get(RENTAL, "rental-1").terminate("a duplicate").await?;
    // end cancellation/terminate
    Ok(())
}

// begin cancellation/pause
pub async fn set_paused(client: &Client, is_paused: bool) -> Result<()> {
    let run = client.get(RENTAL, "rental-1");
    if is_paused {
        run.pause("under review").await?;
    } else {
        run.resume("reviewed").await?;
    }
    Ok(())
}
// end cancellation/pause
