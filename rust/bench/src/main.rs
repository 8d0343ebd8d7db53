//! Measures Fusee with default settings, standalone.

use std::process::Command;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;

use fusee::{Client, Config, Ctx, Engine, Signal, Step, Workflow};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use trial::Order;

const CHAIN: Workflow<u32, u32> = Workflow::new("chain");
const ORDERS: Workflow<(u32, u32), u32> = Workflow::new("orders");
const WAITS: Workflow<(), ()> = Workflow::new("waits");
const WAKE: Signal<()> = Signal::new("wake");
const STARTS_AT_ONCE: usize = 100;

// These count the starts, loads and evictions of waiting runs. A run can be loaded more than once.
static STARTED: AtomicU32 = AtomicU32::new(0);
static LOADS: AtomicU32 = AtomicU32::new(0);
static EVICTED: AtomicU32 = AtomicU32::new(0);

#[derive(Deserialize)]
struct Settings {
    dir: String,
    command: Vec<String>,
}

struct Loaded;

impl Drop for Loaded {
    fn drop(&mut self) {
        EVICTED.fetch_add(1, Relaxed);
    }
}

async fn count_down(_: Step, left: u32) -> fusee::Result<u32> {
    Ok(trial::count_down(left))
}

async fn chain(ctx: Ctx, mut left: u32) -> fusee::Result<u32> {
    let mut steps = 0;
    while left > 0 {
        left = ctx.step("count_down", count_down, &left).await?;
        steps += 1;
    }
    Ok(steps)
}

async fn advance(_: Step, order: Order) -> fusee::Result<Order> {
    Ok(order.advance())
}

async fn orders(ctx: Ctx, (length, lines): (u32, u32)) -> fusee::Result<u32> {
    let (mut order, mut steps) = (Order::new(length, lines), 0);
    while order.left > 0 {
        order = ctx.step("advance", advance, &order).await?;
        steps += 1;
    }
    Ok(order.result(steps, lines))
}

async fn waits(ctx: Ctx, (): ()) -> fusee::Result<()> {
    LOADS.fetch_add(1, Relaxed);
    let _loaded = Loaded;
    ctx.wait_for(WAKE).await
}

async fn run_chain(client: Client, id: String, steps: u32) -> trial::Result<u32> {
    let run = client.start(CHAIN, &id, &steps).await?;
    Ok(run.result().await?)
}

async fn run_orders(client: Client, id: String, size: (u32, u32)) -> trial::Result<u32> {
    let run = client.start(ORDERS, &id, &size).await?;
    Ok(run.result().await?)
}

async fn start_waiting_runs(client: Client, total: u32) -> trial::Result<()> {
    while let Ok(number) = STARTED.try_update(Relaxed, Relaxed, |n| (n < total).then_some(n + 1)) {
        client.start(WAITS, &format!("waits-{number}"), &()).await?;
    }
    Ok(())
}

/// Starts runs that wait for a signal, until there are so many. Returns the engine's count.
async fn fill(client: &Client, total: u32) -> trial::Result<Value> {
    let callers: JoinSet<_> =
        (0..STARTS_AT_ONCE).map(|_| start_waiting_runs(client.clone(), total)).collect();
    callers.join_all().await.into_iter().collect::<trial::Result<()>>()?;
    Ok(client.count("").await?.into())
}

/// Returns the sizes in bytes, and how many runs are still loaded.
///
/// Anonymous memory stands for the heap, because an allocator that counts would slow the other trials.
fn memory() -> trial::Result<Value> {
    let loaded = STARTED.load(Relaxed).max(LOADS.load(Relaxed)).saturating_sub(EVICTED.load(Relaxed));
    let status = std::fs::read_to_string("/proc/self/status")?;
    let bytes = |field: &str| -> trial::Result<u64> {
        let kib = status.split_whitespace().skip_while(|word| *word != field).nth(1);
        Ok(1024 * kib.ok_or(format!("/proc/self/status lacks {field}"))?.parse::<u64>()?)
    };
    Ok(json!({"resident": bytes("VmRSS:")?, "heap": bytes("RssAnon:")?, "loaded": loaded}))
}

#[tokio::main]
async fn main() -> trial::Result<()> {
    let Settings { dir, command } = trial::settings()?;
    let mut host = Command::new(&command[0]);
    host.args(&command[1..]);
    let config = Config::new().dir(dir).command(host).workflow(ORDERS.define(orders));
    let engine = Engine::open(config.workflow(CHAIN.define(chain)).workflow(WAITS.define(waits))).await?;
    let client: &Client = &engine;
    trial::serve(async |name, args| match name {
        "burst" => trial::burst(args, |id, steps| run_chain(client.clone(), id, steps)).await,
        "orders" => trial::burst(args, |id, steps| run_orders(client.clone(), id, (steps, args[2]))).await,
        "fill" => fill(client, args[0]).await,
        "memory" => memory(),
        _ => Err(format!("unknown request {name}").into()),
    })
    .await?;
    Ok(engine.close().await?)
}
