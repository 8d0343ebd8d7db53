// begin replicas/program
use fusee::{Config, Ctx, Engine, Result, Signal, Step, Workflow};
use tokio::signal::unix::{SignalKind, signal};

const CHECKOUT: Workflow<(), String> = Workflow::new("checkout");
const APPROVED: Signal<bool> = Signal::new("approved");

async fn charge(_: Step, cents: u64) -> Result<String> {
    println!("charging {cents}");
    Ok("payment-1".into())
}

async fn checkout(ctx: Ctx, (): ()) -> Result<String> {
    let payment = ctx.step("charge", charge, &990).await?;
    Ok(if ctx.wait_for(APPROVED).await? { payment } else { "rejected".into() })
}

#[tokio::main]
async fn main() -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let engine = Engine::open(Config::new().workflow(CHECKOUT.define(checkout))).await?;
    // A real application serves its requests here.
    tokio::select! {
        _ = terminate.recv() => {}
        _ = engine.ended() => {}
    }
    Ok(engine.close().await?)
}
// end replicas/program
