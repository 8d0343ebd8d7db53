use crate::services::{charge, charge as charge_card, notify, ship};
use fusee::{Config, Ctx, Engine, Result, Workflow};
use std::path::Path;
use std::time::Duration;

// begin changing-code/before
pub const ORDER: Workflow<String, String> = Workflow::new("order");

pub async fn order_1(ctx: Ctx, item: String) -> Result<String> {
    ctx.step("charge", charge, &990).await?;
    ctx.sleep("cool-off", Duration::from_hours(24)).await?;
    ctx.step("ship", ship, &item).await
}
// end changing-code/before

// begin changing-code/patch
pub async fn patched(ctx: Ctx, item: String) -> Result<String> {
    ctx.step("charge", charge, &990).await?;
    if ctx.patched("receipt") {
        ctx.step("notify", notify, &"paid".into()).await?;
    }
    ctx.sleep("cool-off", Duration::from_hours(24)).await?;
    ctx.step("ship", ship, &item).await
}
// end changing-code/patch

pub async fn retired(ctx: Ctx, item: String) -> Result<String> {
    ctx.step("charge", charge, &990).await?;
    // begin changing-code/retire
    ctx.patch_retired("receipt");
    ctx.step("notify", notify, &"paid".into()).await?;
    // end changing-code/retire
    ctx.sleep("cool-off", Duration::from_hours(24)).await?;
    ctx.step("ship", ship, &item).await
}

// begin changing-code/version
pub async fn order_2(ctx: Ctx, item: String) -> Result<String> {
    let receipt = ctx.step("ship", ship, &item).await?;
    ctx.step("charge", charge, &990).await?;
    Ok(receipt)
}

pub async fn open_engine(dir: &Path) -> Result<Engine> {
    let config = Config::new()
        .dir(dir)
        .workflow(ORDER.define(order_1))
        .workflow(ORDER.define(order_2).version("2"))
        .deploy_check(true);
    Ok(Engine::open(config).await?)
}
// end changing-code/version

pub async fn renamed(ctx: Ctx, item: String) -> Result<String> {
    // begin changing-code/rename
    ctx.step("charge", charge_card, &990).await?;
    // end changing-code/rename
    ctx.sleep("cool-off", Duration::from_hours(24)).await?;
    ctx.step("ship", ship, &item).await
}
