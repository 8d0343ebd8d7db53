// The code of docs/languages/rust.md, which `python -m tests.rust.records` copies here.

use fusee::{Config, Ctx, Engine, Result, Step, Workflow};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    item: String,
    cents: i64,
}

const CHECKOUT: Workflow<Order, String> = Workflow::new("checkout");

async fn checkout(ctx: Ctx, order: Order) -> Result<String> {
    let payment = ctx.step("charge", charge, &order.cents).attempts(5).await?;
    ctx.sleep("cool-off", Duration::from_secs(3)).await?;
    Ok(format!("{} is paid by {payment}", order.item))
}

async fn charge(step: Step, cents: i64) -> Result<String> {
    println!("charging {cents}");
    Ok(format!("payment {}", step.key())) // Pass this key to the payment service.
}

#[tokio::main]
async fn main() -> Result<()> {
    let config = Config::new().dir("data").workflow(CHECKOUT.define(checkout));
    let engine = Engine::open(config).await?;
    let order = Order { item: "tea".into(), cents: 990 };
    let run = engine.start(CHECKOUT, "order-7", &order).request_id("first").await?;
    println!("{}", run.result().await?);
    Ok(engine.close().await?)
}

use fusee::options::{Limit, Retry};

struct Shop {
    table: String,
}

async fn import(ctx: Ctx<Shop>, rows: Vec<String>) -> Result<()> {
    ctx.step("import", import_rows, &rows)
        .retry(Retry::new(None).within(Duration::from_hours(24)))
        .timeout(Duration::from_hours(1))
        .heartbeat(Duration::from_mins(1))
        .limit(Limit::new("imports", 4))
        .await
}

async fn import_rows(step: Step<Shop>, rows: Vec<String>) -> Result<()> {
    for (index, row) in rows.iter().enumerate().skip(step.last_heartbeat()?.unwrap_or(0)) {
        step.leave_if_closing()?;
        println!("{row} goes into {}", step.state().table);
        step.heartbeat(&(index + 1))?;
    }
    Ok(())
}

use fusee::{Error, Failure, kind};

fn declined(code: u32) -> Error {
    Error::new("Declined", "the bank says no").with_data(&code)
}

fn explain(error: &Failure) -> Result<String> {
    Ok(match error.data::<u32>("Declined")? {
        Some(code) => format!("the bank says {code}"),
        None if error.is(kind::STEP_TIMEOUT) => "the outcome is unknown".into(),
        None => error.to_string(),
    })
}

use fusee::Signal;

const ABORT: Signal<()> = Signal::new("abort");

async fn charge_all(ctx: Ctx, amounts: Vec<i64>) -> Result<Vec<String>> {
    let work = ctx.map(amounts, 10, async move |cents| ctx.step("charge", charge, &cents).await);
    tokio::select! {
        payments = work => payments,
        abort = ctx.wait_for(ABORT) => abort.map(|()| Vec::new()),
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Score {
    #[serde(with = "any_float")]
    mean: f64,
}

mod any_float {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(number: &f64, to: S) -> Result<S::Ok, S::Error> {
        if number.is_finite() {
            return to.serialize_f64(*number);
        }
        to.serialize_str(&number.to_string().replace("inf", "Infinity"))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
        match serde_json::Value::deserialize(from)? {
            serde_json::Value::String(text) => text.parse().map_err(Error::custom),
            number => f64::deserialize(number).map_err(Error::custom),
        }
    }
}

use fusee::{RemoteStep, Serving};

const CHARGE: RemoteStep<i64, String> = RemoteStep::new("payments", "charge");

async fn take_work(engine: &Engine, machine: &str) -> Result<()> {
    Ok(engine.serve(Serving::pools(["payments", machine]).step(CHARGE, charge).slots(8)).await?)
}

async fn charge_on(ctx: Ctx, machine: String) -> Result<String> {
    match ctx.remote(CHARGE, &990).pool(machine).pool_timeout(Duration::from_secs(30)).await {
        Err(error) if error.is(fusee::kind::POOL_TIMEOUT) => ctx.remote(CHARGE, &990).await, // It is gone.
        outcome => outcome,
    }
}

use fusee::StepWorker;

async fn work() {
    let worker = StepWorker::new().url("http://127.0.0.1:7118").step(CHARGE, charge).slots(8);
    let outcome = worker.run(tokio::signal::ctrl_c()).await.inspect_err(|error| eprintln!("{error}"));
    std::process::exit(outcome.is_err().into()) // A stuck step must not keep the process alive.
}

use fusee::testing::{self, Faults};

fn config() -> Config {
    Config::new().workflow(CHECKOUT.define(checkout))
}

#[tokio::test]
async fn a_declined_card_is_tried_five_times() {
    testing::run(config(), async |engine| {
        engine.stub("charge", async |_, _: i64| Err::<String, _>(declined(51)));
        let run = engine.start(CHECKOUT, "order-7", &Order { item: "tea".into(), cents: 990 }).await?;
        assert_eq!(explain(&run.result().await.unwrap_err())?, "the bank says 51");
        assert_eq!(engine.calls::<i64>("charge").await, [990; 5]);
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn crashes_charge_once() {
    testing::run_seeds(config(), Faults::default().crash(0.2), 0..10, async |engine| {
        engine.start(CHECKOUT, "order-7", &Order { item: "tea".into(), cents: 990 }).await?.result().await?;
        assert_eq!(engine.effects::<i64>("charge").await, [990]);
        Ok(())
    })
    .await;
}
