use crate::services::{charge, ship};
use fusee::{Client, Config, ContextPropagator, Ctx, Engine, Result, Workflow, kind};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const GREET: Workflow<(), String> = Workflow::new("greet");

// begin workflows/define
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    pub item: String,
    pub cents: u64,
}

// Each workflow has a constant with its name and its types. Most later examples leave it out.
pub const CHECKOUT: Workflow<Order, String> = Workflow::new("checkout");

pub async fn checkout(ctx: Ctx, order: Order) -> Result<String> {
    ctx.step("charge", charge, &order.cents).await?;
    ctx.step("ship", ship, &order.item).await
}
// end workflows/define

pub async fn start(dir: &Path) -> Result<()> {
    // begin workflows/start
    let config = Config::new().dir(dir).workflow(CHECKOUT.define(checkout));
    let engine = Engine::open(config).await?;
    let client = engine.client(); // Share its clones with the rest of your program.

    let run = client.start(CHECKOUT, "order-1", &Order { item: "tea".into(), cents: 990 }).await?;
    println!("{}", run.result().await?);
    engine.close().await?;
    // end workflows/start
    Ok(())
}

// begin workflows/once
pub async fn place_order(client: &Client, order_id: &str, order: &Order) -> Result<()> {
    client.start(CHECKOUT, order_id, order).request_id(order_id).await?;
    Ok(())
}
// end workflows/once

// begin workflows/result
pub async fn outcome(client: &Client, order_id: &str) -> Result<String> {
    let run = client.get(CHECKOUT, order_id);
    Ok(match tokio::time::timeout(Duration::from_secs(2), run.result()).await {
        Err(_elapsed) => "in progress".into(),
        Ok(Err(error)) if error.is(kind::WORKFLOW_FAILED) => "failed".into(),
        Ok(Err(error)) if error.is(kind::WORKFLOW_TIMED_OUT) => "failed".into(),
        Ok(Err(error)) if error.is(kind::WORKFLOW_CANCELLED) => "stopped".into(),
        Ok(Err(error)) if error.is(kind::WORKFLOW_TERMINATED) => "stopped".into(),
        Ok(Err(error)) if error.is(kind::RUN_NOT_FOUND) => "unknown".into(),
        Ok(result) => result?,
    })
}
// end workflows/result

// begin workflows/find
pub async fn order_for(client: &Client, name: &str, order_id: &str, order: &Order) -> Result<()> {
    client.start(CHECKOUT, order_id, order).search("Customer", name).await?;
    Ok(())
}

pub async fn orders_of(client: &Client, name: &str) -> Result<Vec<String>> {
    let mut rows = client.list_matching("workflow = 'checkout'", &[("Customer", name.into())]);
    let mut ids = Vec::new();
    while let Some(row) = rows.next().await? {
        ids.push(row.id);
    }
    Ok(ids)
}
// end workflows/find

// begin workflows/continue
pub const SUBSCRIPTION: Workflow<u64, ()> = Workflow::new("subscription");

pub async fn subscription(ctx: Ctx, cents: u64) -> Result<()> {
    for _ in 0..12 {
        ctx.step("charge", charge, &cents).await?;
        ctx.sleep("month", Duration::from_hours(30 * 24)).await?;
    }
    ctx.continue_as_new(SUBSCRIPTION, &(cents + 100)).await
}
// end workflows/continue

// begin workflows/context
tokio::task_local!(static TENANT: String);

struct Tenants;

impl ContextPropagator for Tenants {
    fn inject(&self) -> Result<BTreeMap<String, String>> {
        Ok(TENANT.try_with(|name| ("tenant".into(), name.clone())).into_iter().collect())
    }

    async fn scope<T: Send>(
        &self,
        headers: &BTreeMap<String, String>,
        attempt: impl Future<Output = T> + Send,
    ) -> Result<T> {
        Ok(match headers.get("tenant") {
            Some(name) => TENANT.scope(name.clone(), attempt).await,
            None => attempt.await,
        })
    }
}

async fn greet(ctx: Ctx, (): ()) -> Result<String> {
    ctx.step("greet", async |_, ()| Ok(format!("hello, {}", TENANT.get())), &()).await
}

pub async fn greet_tenant() -> Result<String> {
    let config = Config::new().dir(":memory:").workflow(GREET.define(greet));
    let engine = Engine::open(config.context_propagator(Tenants)).await?;
    let start = async { engine.start(GREET, "greeting-1", &()).await };
    let run = TENANT.scope("acme".into(), start).await?;
    Ok(run.result().await?) // hello, acme
}
// end workflows/context
