use fusee::{Ctx, Engine, RemoteStep, Result, Serving, Step, Workflow};

pub const PUBLISH: Workflow<String, String> = Workflow::new("publish");

// begin steps/serve
const ENCODE: RemoteStep<String, String> = RemoteStep::new("heavy", "encode");

async fn encode(_: Step, film: String) -> Result<String> {
    Ok(format!("{film}.mp4"))
}

pub async fn publish(ctx: Ctx, film: String) -> Result<String> {
    ctx.remote(ENCODE, &film).await
}

pub async fn take_work(engine: &Engine) -> Result<()> {
    Ok(engine.serve(Serving::pools(["heavy"]).step(ENCODE, encode).slots(4)).await?)
}
// end steps/serve
