// begin quickstart/program
use fusee::{Config, Ctx, Engine, Result, Step, Workflow};
use std::time::Duration;

async fn charge(_: Step, cents: u64) -> Result<String> {
    println!("charging {cents}");
    Ok("payment-1".into())
}

async fn ship(_: Step, payment: String) -> Result<String> {
    Ok(format!("shipped, paid by {payment}"))
}

const CHECKOUT: Workflow<u64, String> = Workflow::new("checkout");

// begin replay/workflow
async fn checkout(ctx: Ctx, cents: u64) -> Result<String> {
    let payment = ctx.step("charge", charge, &cents).await?;
    ctx.sleep("cool-off", Duration::from_secs(5)).await?;
    ctx.step("ship", ship, &payment).await
}
// end replay/workflow

#[tokio::main]
async fn main() -> Result<()> {
    let config = Config::new().dir("data").workflow(CHECKOUT.define(checkout));
    let engine = Engine::open(config).await?;
    let run = engine.start(CHECKOUT, "order-1", &990).request_id("click-1").await?;
    println!("{}", run.result().await?);
    Ok(engine.close().await?)
}
// end quickstart/program
