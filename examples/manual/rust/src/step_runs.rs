use fusee::{Client, Config, Ctx, Engine, Result, Step, Workflow};
use std::sync::Arc;
use tokio::sync::SetOnce;

pub const SCAN: Workflow<String, String> = Workflow::new("scan");
pub const JOB: Workflow<String, String> = Workflow::new("job");

// begin steps/run-id
fn workflow_id(key: &str) -> &str {
    key.rsplitn(3, '/').last().unwrap_or(key)
}
// end steps/run-id

async fn job(_: Ctx<Opened>, item: String) -> Result<String> {
    Ok(format!("done with {item}"))
}

async fn scan(ctx: Ctx<Opened>, item: String) -> Result<String> {
    ctx.step("enqueue", enqueue, &item).await
}

// begin steps/start-runs
type Opened = Arc<SetOnce<Client>>; // from tokio::sync

async fn enqueue(step: Step<Opened>, item: String) -> Result<String> {
    let client = step.state().wait().await; // A recovered step can begin before `open` returns.
    client.start(JOB, &format!("job-{item}"), &item).request_id(step.key()).await?;
    Ok(format!("enqueued by {}", workflow_id(step.key())))
}

pub async fn open(dir: &str) -> Result<Engine> {
    let opened = Opened::default();
    let config = Config::with_state(opened.clone()).dir(dir);
    let engine = Engine::open(config.workflow(SCAN.define(scan)).workflow(JOB.define(job))).await?;
    _ = opened.set(engine.client());
    Ok(engine)
}
// end steps/start-runs
