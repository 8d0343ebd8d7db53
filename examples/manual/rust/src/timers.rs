use crate::services::{notify, price};
use fusee::{Client, Ctx, Result, Timestamp, Workflow};
use std::time::Duration;

pub const TRIAL: Workflow<(), ()> = Workflow::new("trial");
pub const REMINDER: Workflow<Timestamp, ()> = Workflow::new("reminder");
pub const BARGAIN: Workflow<String, bool> = Workflow::new("bargain");

// begin timers/sleep
pub async fn trial(ctx: Ctx, (): ()) -> Result<()> {
    ctx.step("notify", notify, &"welcome".into()).await?;
    ctx.sleep("trial", Duration::from_hours(14 * 24)).await?;
    ctx.step("notify", notify, &"your trial has ended".into()).await
}
// end timers/sleep

// begin timers/until
pub async fn reminder(ctx: Ctx, Timestamp(appointment): Timestamp) -> Result<()> {
    ctx.sleep_until("due", appointment - Duration::from_hours(1)).await?;
    ctx.step("notify", notify, &"see you in an hour".into()).await
}
// end timers/until

// begin timers/poll
pub async fn bargain(ctx: Ctx, item: String) -> Result<bool> {
    let deadline = ctx.now() + Duration::from_hours(24);
    while ctx.now() < deadline {
        if ctx.step("price", price, &item).await? < 400 {
            return Ok(true);
        }
        ctx.sleep("poll", Duration::from_hours(1)).await?;
    }
    Ok(false)
}
// end timers/poll

pub async fn start_later(client: &Client) -> Result<()> {
    // begin timers/delay
    client.start(TRIAL, "trial-1", &()).delay(Duration::from_hours(2)).await?;
    // end timers/delay
    Ok(())
}

pub async fn start_with_limit(client: &Client) -> Result<()> {
    // begin timers/timeout
    client.start(BARGAIN, "bargain-1", &"coffee".into()).timeout(Duration::from_hours(6)).await?;
    // end timers/timeout
    Ok(())
}
