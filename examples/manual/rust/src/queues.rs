use crate::services::{charge, notify, reserve};
use fusee::options::{Limit, Queue};
use fusee::{Client, Config, Ctx, Engine, Result, Workflow};
use std::path::Path;
use std::time::Duration;

pub const REPORT: Workflow<String, ()> = Workflow::new("report");
pub const RESTOCK: Workflow<String, ()> = Workflow::new("restock");
pub const BILL: Workflow<u64, String> = Workflow::new("bill");

// begin queues/define
pub async fn report(ctx: Ctx, title: String) -> Result<()> {
    ctx.step("notify", notify, &title).await
}

pub async fn open_engine(dir: &Path) -> Result<Engine> {
    let reports = Queue::new("reports").concurrency(2).concurrency_per_key(1);
    let config = Config::new().dir(dir).workflow(REPORT.define(report)).queue(reports);
    Ok(Engine::open(config).await?)
}
// end queues/define

pub async fn enqueue(client: &Client, customer: &str, title: String) -> Result<()> {
    // begin queues/start
    let id = format!("report-{title}");
    client.start(REPORT, &id, &title).queue("reports").queue_key(customer).await?;
    // end queues/start
    Ok(())
}

pub async fn enqueue_urgent(client: &Client) -> Result<()> {
    // begin queues/priority
    client.start(REPORT, "report-urgent", &"urgent".into()).queue("reports").priority(5).await?;
    // end queues/priority
    Ok(())
}

pub async fn slow_down(client: &Client) -> Result<()> {
    // begin queues/change
    client.queues().pause("reports", "the database is busy").await?;
    client.queues().set("reports").concurrency(1).await?;
    client.queues().resume("reports", "one at a time").await?;
    // end queues/change
    Ok(())
}

pub async fn save_draft(client: &Client, title: String) -> Result<()> {
    // begin queues/debounce
    client
        .start(REPORT, "report-draft", &title)
        .debounce(Duration::from_secs(5))
        .debounce_max(Duration::from_mins(1))
        .await?;
    // end queues/debounce
    Ok(())
}

// begin queues/limit
pub async fn restock(ctx: Ctx, item: String) -> Result<()> {
    ctx.step("reserve", reserve, &item).limit(Limit::new("warehouse", 3)).await
}
// end queues/limit

// begin queues/rate
pub async fn bill(ctx: Ctx, cents: u64) -> Result<String> {
    let bank = Limit::new("bank", 60).per(Duration::from_mins(1));
    ctx.step("charge", charge, &cents).limit(bank).await
}
// end queues/rate
