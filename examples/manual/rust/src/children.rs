use crate::messages::{APPROVED, EXPENSE};
use crate::services::ship;
use crate::timers::TRIAL;
use fusee::options::{ClosePolicy, OnCancel};
use fusee::{Ctx, Result, Workflow, kind};

pub const ORDER: Workflow<String, String> = Workflow::new("order");
pub const LARGE_ORDER: Workflow<Vec<String>, Vec<String>> = Workflow::new("large_order");
pub const TRIP: Workflow<(), String> = Workflow::new("trip");
pub const REGISTER: Workflow<(), ()> = Workflow::new("register");
pub const AUDIT: Workflow<String, ()> = Workflow::new("audit");

// begin children/call
pub const PARCEL: Workflow<String, String> = Workflow::new("parcel");

pub async fn parcel(ctx: Ctx, item: String) -> Result<String> {
    ctx.step("ship", ship, &item).await
}

pub async fn order(ctx: Ctx, item: String) -> Result<String> {
    ctx.child(PARCEL, &format!("{}-parcel", ctx.info().id), &item).await
}
// end children/call

// begin children/many
pub async fn large_order(ctx: Ctx, items: Vec<String>) -> Result<Vec<String>> {
    let mut parcels = Vec::new();
    for (n, item) in items.iter().enumerate() {
        parcels.push(ctx.child(PARCEL, &format!("{}-{n}", ctx.info().id), item).start());
    }
    let mut notes = Vec::new();
    for child in parcels {
        notes.push(match child.await {
            Err(error) if error.is(kind::WORKFLOW_FAILED) => "failed".into(),
            outcome => outcome?,
        });
    }
    Ok(notes)
}
// end children/many

// begin children/signal
pub async fn trip(ctx: Ctx, (): ()) -> Result<String> {
    let child = ctx.child(EXPENSE, &format!("{}-expense", ctx.info().id), &());
    child.signal(APPROVED, &true).await?;
    child.await
}
// end children/signal

// begin children/abandon
pub async fn register(ctx: Ctx, (): ()) -> Result<()> {
    let child = ctx.child(TRIAL, &format!("{}-trial", ctx.info().id), &());
    child.close_policy(ClosePolicy::Abandon).on_cancel(OnCancel::Abandon).started().await
}
// end children/abandon

// begin children/external
pub async fn audit(ctx: Ctx, expense_id: String) -> Result<()> {
    ctx.signal(&expense_id, APPROVED, &false).await
}
// end children/external
