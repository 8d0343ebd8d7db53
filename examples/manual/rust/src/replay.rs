use crate::services::{notify, price};
use fusee::{Ctx, Level, Result, Timestamp, Workflow};
use std::time::Duration;

pub const OFFER: Workflow<String, String> = Workflow::new("offer");
pub const FREE_TRIAL: Workflow<(), ()> = Workflow::new("free_trial");

// begin replay/recorded-values
pub async fn offer(ctx: Ctx, item: String) -> Result<String> {
    let code = ctx.uuid(); // not Uuid::new_v4()
    let year = &Timestamp(ctx.now()).to_string()[..4]; // not SystemTime::now()
    let cents = ctx.step("price", price, &item).await?; // not a query or a request
    let discount = if ctx.random() < 0.5 { 50 } else { 0 }; // not rand::random()
    let text = format!("offer {year}/{code}: {}", cents - discount);
    ctx.step("notify", notify, &text).await?;
    Ok(text)
}
// end replay/recorded-values

// begin replay/log
pub async fn free_trial(ctx: Ctx, (): ()) -> Result<()> {
    ctx.log(Level::Info, "the trial has begun");
    ctx.sleep("trial", Duration::from_hours(14 * 24)).await
}
// end replay/log
