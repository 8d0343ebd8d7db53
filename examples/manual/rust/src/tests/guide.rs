//! The programs that run in virtual time. They share a host, which takes a second to start.

use super::{DAY, HOUR, MINUTE, SECOND, TempDir, order_of, printed};
use crate::{cancellation::*, children::*, messages::*, queues::*, replay::*, schedules::*};
use crate::{changing_code, services, steps::*, streams::*, timers::*, values::*, workflows::*};
use fusee::testing::{self, Faults, TestEngine};
use fusee::{Config, Ctx, Payload, Result, Step, Timestamp, Workflow, kind};
use serde_json::{Value, json};
use std::pin::Pin;
use std::sync::Mutex;
use std::time::UNIX_EPOCH;

type Case = fn(&TestEngine) -> Pin<Box<dyn Future<Output = Result<()>> + '_>>;

const SHARE: Workflow<(Fraction, Customer), (Fraction, Customer)> = Workflow::new("share");
const CHANGING: Workflow<String, String> = Workflow::new("changing");

static DEPLOYED: Mutex<Build> = Mutex::new(Build::First);
static LOG: Log = Log(Mutex::new(String::new()));

#[derive(Clone, Copy)]
enum Build {
    First,
    Patched,
    Retired,
    Renamed,
}

async fn changing(ctx: Ctx, item: String) -> Result<String> {
    let build = *DEPLOYED.lock().unwrap();
    match build {
        Build::First => changing_code::order_1(ctx, item).await,
        Build::Patched => changing_code::patched(ctx, item).await,
        Build::Retired => changing_code::retired(ctx, item).await,
        Build::Renamed => changing_code::renamed(ctx, item).await,
    }
}

struct Log(Mutex<String>);

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        self.0.lock().unwrap().push_str(&record.args().to_string());
    }

    fn flush(&self) {}
}

#[tokio::test]
async fn the_guide() {
    log::set_logger(&LOG).unwrap();
    log::set_max_level(log::LevelFilter::Info);
    let workflows = [
        OFFER.define(offer),
        FREE_TRIAL.define(free_trial),
        CHECKOUT.define(checkout),
        SUBSCRIPTION.define(subscription),
        DEPOSIT.define(deposit),
        TOTAL.define(total),
        SHIP_ALL.define(ship_all),
        CATALOG.define(catalog),
        TRIAL.define(trial),
        REMINDER.define(reminder),
        BARGAIN.define(bargain),
        EXPENSE.define(expense),
        BATCH.define(batch),
        DELIVERY.define(delivery),
        CART.define(cart),
        SIGNUP.define(signup),
        PARCEL.define(parcel),
        ORDER.define(order),
        LARGE_ORDER.define(large_order),
        TRIP.define(trip),
        REGISTER.define(register),
        AUDIT.define(audit),
        PURCHASE.define(purchase),
        RENTAL.define(rental),
        REPORT.define(report),
        RESTOCK.define(restock),
        BILL.define(bill),
        SUMMARY.define(summary),
        BOOKING.define(booking),
        CHAT.define(chat),
        OVERDUE.define(overdue),
        EXPORT.define(export),
        SHARE.define(async |_, input| Ok(input)),
        CHANGING.define(changing),
    ];
    let cases: &[Case] = &[
        |sim| Box::pin(check_replay(sim)),
        |sim| Box::pin(check_workflows(sim)),
        |sim| Box::pin(check_steps(sim)),
        |sim| Box::pin(check_timers(sim)),
        |sim| Box::pin(check_messages(sim)),
        |sim| Box::pin(check_children(sim)),
        |sim| Box::pin(check_cancellation(sim)),
        |sim| Box::pin(check_limits(sim)),
        |sim| Box::pin(check_schedules(sim)),
        |sim| Box::pin(check_streams(sim)),
        |sim| Box::pin(check_values(sim)),
        |sim| Box::pin(check_deploy(sim, Build::First, Build::Patched, &["paid"])),
        |sim| Box::pin(check_deploy(sim, Build::Patched, Build::Retired, &["paid", "paid"])),
        |sim| Box::pin(check_deploy(sim, Build::First, Build::Renamed, &[])),
    ];
    let config = workflows.into_iter().fold(Config::new(), Config::workflow);
    let mut left = cases.iter();
    testing::run_seeds(config, Faults::default(), 0..cases.len() as u64, async |sim| {
        printed();
        left.next().unwrap()(sim).await
    })
    .await;
}

async fn run<I: Payload, O: Payload>(
    sim: &TestEngine,
    workflow: Workflow<I, O>,
    id: &str,
    input: I,
) -> Result<O> {
    Ok(sim.start(workflow, id, &input).await?.result().await?)
}

/// Lets a stub take a simulated minute before it calls the real step.
async fn late(step: Step) -> Result<Step> {
    testing::sleep(&step, MINUTE).await?;
    Ok(step)
}

async fn check_replay(sim: &TestEngine) -> Result<()> {
    sim.stub("notify", async |step, text| services::notify(late(step).await?, text).await);
    let offer = sim.start(OFFER, "offer-1", &"tea".into()).await?;
    let trial = sim.start(FREE_TRIAL, "trial-1", &()).await?;
    sim.skip(SECOND).await;
    sim.crash().await;
    let text = offer.result().await?;
    assert!(text.ends_with(": 250") || text.ends_with(": 300"));
    assert_eq!(sim.calls::<String>("notify").await, [&*text; 2]);
    trial.result().await?;
    assert_eq!(LOG.0.lock().unwrap().matches("the trial has begun").count(), 1);
    Ok(())
}

async fn check_workflows(sim: &TestEngine) -> Result<()> {
    for _ in 0..2 {
        place_order(sim, "order-1", &order_of("tea")).await?;
        assert_eq!(sim.get(CHECKOUT, "order-1").result().await?, "shipped tea");
    }
    assert_eq!(printed(), ["charging 990"]);

    sim.start(SUBSCRIPTION, "subscription-1", &900).await?;
    sim.skip(365 * DAY).await;
    assert_eq!(printed(), [vec!["charging 900"; 12], vec!["charging 1000"]].concat());

    order_for(sim, "acme", "order-2", &order_of("tea")).await?;
    order_for(sim, "globex", "order-3", &order_of("tea")).await?;
    assert_eq!(orders_of(sim, "acme").await?, ["order-2"]);
    Ok(())
}

async fn check_steps(sim: &TestEngine) -> Result<()> {
    assert_eq!(run(sim, DEPOSIT, "large", 50_001).await?, "declined");
    assert_eq!(run(sim, DEPOSIT, "small", 990).await?, "authorized");
    assert_eq!(sim.calls::<u64>("authorize").await, [50_001, 990]);

    assert_eq!(run(sim, TOTAL, "total", ()).await?, 700);
    let shipped = run(sim, SHIP_ALL, "all", vec!["a".into(), "b".into()]).await?;
    assert_eq!(shipped, ["shipped a", "shipped b"]);

    assert_eq!(run(sim, CATALOG, "catalog", 4).await?, 4);
    assert_eq!(printed(), ["importing 0", "importing 1", "importing 2", "importing 3"]);
    Ok(())
}

async fn check_timers(sim: &TestEngine) -> Result<()> {
    start_later(sim).await?;
    for (wait, text) in [(HOUR, ""), (14 * DAY, "welcome"), (2 * HOUR, "your trial has ended")] {
        sim.skip(wait).await;
        assert_eq!(printed().concat(), text);
    }

    let appointment = sim.skip(SECOND).await + 3 * DAY;
    run(sim, REMINDER, "reminder", appointment.into()).await?;
    assert!(appointment.duration_since(sim.skip(SECOND).await)?.abs_diff(HOUR) < MINUTE);

    assert!(run(sim, BARGAIN, "cheap", "tea".into()).await?);
    assert!(!run(sim, BARGAIN, "dear", "coffee".into()).await?);
    assert_eq!(sim.calls::<String>("price").await.len(), 1 + 24);
    start_with_limit(sim).await?;
    let error = sim.get(BARGAIN, "bargain-1").result().await.unwrap_err();
    assert_eq!(error.kind(), kind::WORKFLOW_TIMED_OUT);
    Ok(())
}

async fn check_messages(sim: &TestEngine) -> Result<()> {
    let signup = sim.start(SIGNUP, "signup-1", &()).await?;
    sim.skip(HOUR).await;
    confirm(sim, printed()[0].split_once("/confirm/").unwrap().1).await?;
    assert!(signup.result().await?);

    let expense = sim.start(EXPENSE, "expense-1", &()).await?;
    approve(sim).await?;
    assert_eq!(expense.result().await?, "paid");

    for items in [["a", "b", "c"], ["d", "e", "f"]] {
        for item in items {
            add(sim, item.into()).await?;
        }
        assert_eq!(sim.get(BATCH, "batch-1").result().await?, items);
    }

    let delivery = sim.start(DELIVERY, "delivery-1", &()).await?;
    assert_eq!(track(sim).await?, "on its way");
    delivery.result().await?;
    assert_eq!(track(sim).await?, "delivered");

    let cart = sim.start(CART, "cart-1", &()).await?;
    assert_eq!(add_to_cart(sim, String::new()).await?, "rejected");
    assert_eq!(add_to_cart(sim, "tea".into()).await?, "1 in the cart");
    assert_eq!(cart.result().await?, ["tea"]);
    Ok(())
}

async fn check_children(sim: &TestEngine) -> Result<()> {
    run(sim, REGISTER, "acme", ()).await?;
    sim.get(TRIAL, "acme-trial").result().await?;
    assert_eq!(printed(), ["welcome", "your trial has ended"]);

    assert_eq!(run(sim, ORDER, "small", "tea".into()).await?, "shipped tea");
    let notes = run(sim, LARGE_ORDER, "large", vec!["piano".into(), "tea".into()]).await?;
    assert_eq!(notes, ["failed", "shipped tea"]);

    let other = sim.start(EXPENSE, "expense-1", &()).await?;
    run(sim, AUDIT, "audit", other.id().into()).await?;
    assert_eq!(other.result().await?, "rejected");
    assert_eq!(run(sim, TRIP, "trip", ()).await?, "paid");
    Ok(())
}

async fn check_cancellation(sim: &TestEngine) -> Result<()> {
    assert_eq!(run(sim, PURCHASE, "light", "tea".into()).await?, "shipped tea");
    assert_eq!(printed(), ["reserving tea", "charging 990"]);
    let error = run(sim, PURCHASE, "heavy", "piano".into()).await.unwrap_err();
    assert_eq!(error.kind(), kind::WORKFLOW_FAILED);
    assert_eq!(printed()[2..], ["refunding payment-990", "releasing piano"]);

    sim.stub("charge", async |step, cents| services::charge(late(step).await?, cents).await);
    let rent_for = async |duration| {
        let rental = sim.start(RENTAL, "rental-1", &990).reuse(fusee::options::Reuse::Allow).await;
        sim.skip(duration).await;
        rental
    };
    let rental = rent_for(SECOND).await?;
    cancel(sim).await?;
    assert_eq!(rental.result().await.unwrap_err().kind(), kind::WORKFLOW_CANCELLED);
    assert_eq!(printed(), ["charging 990", "refunding payment-990"]);

    let rental = rent_for(DAY).await?;
    terminate(sim).await?;
    assert_eq!(rental.result().await.unwrap_err().kind(), kind::WORKFLOW_TERMINATED);
    assert_eq!(printed(), ["charging 990"]);

    let rental = rent_for(DAY).await?;
    set_paused(sim, true).await?;
    sim.skip(8 * DAY).await;
    assert_eq!(rental.describe().await?.closed_at, None);
    set_paused(sim, false).await?;
    Ok(rental.result().await?)
}

async fn check_limits(sim: &TestEngine) -> Result<()> {
    save_draft(sim, "dra".into()).await?;
    save_draft(sim, "draft".into()).await?;
    sim.skip(MINUTE).await;
    assert_eq!(printed(), ["draft"]);

    sim.stub("reserve", async |step, item| services::reserve(late(step).await?, item).await);
    for n in 0..5 {
        sim.start(RESTOCK, &format!("restock-{n}"), &"tea".into()).await?;
        sim.start(BILL, &format!("bill-{n}"), &990).await?;
    }
    sim.skip(3 * SECOND / 2).await;
    assert_eq!(sim.calls::<String>("reserve").await.len(), 3);
    assert_eq!(sim.calls::<u64>("charge").await.len(), 2);
    Ok(())
}

async fn check_schedules(sim: &TestEngine) -> Result<()> {
    nightly(sim).await?;
    trigger(sim).await?;
    let now = Timestamp(sim.skip(SECOND).await).to_string();
    let Timestamp(first) = serde_json::from_value(json!("2025-01-01T00:00:00Z"))?;
    backfill(sim, first, first + 2 * DAY).await?;
    sim.skip(MINUTE).await;
    let dates = [&now[..10], "2025-01-01", "2025-01-02"];
    assert_eq!(printed(), dates.map(|date| format!("sales in eu up to {date}")));

    hourly(sim).await?;
    sim.skip(DAY).await;
    stop(sim).await?;
    sim.skip(2 * DAY).await;
    let lines = printed().concat();
    assert_eq!([" eu ", " us "].map(|region| lines.matches(region).count()), [1, 24]);
    Ok(())
}

async fn check_streams(sim: &TestEngine) -> Result<()> {
    run(sim, BOOKING, "booking-1", ()).await?;
    follow(sim).await?;
    show_latest(sim).await?;
    assert_eq!(printed(), ["charging 990", "charging", "booked", "booked"]);

    sim.start(CHAT, "chat-1", &"How do I get to Bern?".into()).await?;
    assert_eq!(read_answer(sim).await?, "Take the train.");
    Ok(())
}

async fn check_values(sim: &TestEngine) -> Result<()> {
    let invoice = Invoice { items: vec!["tea".into()], cents: 990, due: UNIX_EPOCH.into() };
    let Invoice { items, cents, due } = run(sim, OVERDUE, "invoice", invoice).await?;
    assert_eq!((items, cents, due.0), (vec!["tea".into()], 1240, UNIX_EPOCH + 7 * DAY));

    let untyped = Workflow::<Value, Value>::named(SHARE.name());
    let stored = run(sim, untyped, "share", json!(["1/3", {"name": "acme"}])).await?;
    assert_eq!(stored, json!(["1/3", {"name": "acme", "phone": null}]));

    let dir = TempDir::new("export");
    assert_eq!(run(sim, EXPORT, "export", dir.0.clone()).await?.metadata()?.len(), 8_000_000);
    Ok(())
}

/// One order sleeps through a deploy, and another follows it.
async fn check_deploy(sim: &TestEngine, before: Build, after: Build, notes: &[&str]) -> Result<()> {
    *DEPLOYED.lock().unwrap() = before;
    let open = sim.start(CHANGING, "order-1", &"tea".into()).await?;
    sim.skip(HOUR).await;
    *DEPLOYED.lock().unwrap() = after;
    sim.crash().await;
    assert_eq!(open.result().await?, "shipped tea");
    assert_eq!(run(sim, CHANGING, "order-2", "tea".into()).await?, "shipped tea");
    assert_eq!(sim.calls::<String>("notify").await, notes);
    Ok(())
}
