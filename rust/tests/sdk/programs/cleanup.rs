//! Compensation and cancellation.

use super::harness::*;
use super::services::*;
use fusee::testing::TestEngine;
use fusee::{Config, Ctx, Result, Signal, Workflow, kind};
use futures_util::{StreamExt, stream};

pub fn define(config: Config) -> Config {
    config
        .workflow(TRIP.define(trip))
        .workflow(RENTAL.define(rental))
        .workflow(SUBSCRIPTION.define(subscription))
        .workflow(CAMPAIGN.define(campaign))
        .workflow(INVOICE.define(invoice))
        .workflow(PRINTER.define(printer))
}

const TRIP: Workflow<Vec<String>, ()> = Workflow::new("trip");

/// Books its parts, and undoes them in reverse order if one fails.
async fn trip(ctx: Ctx, parts: Vec<String>) -> Result<()> {
    for (booked, part) in parts.iter().enumerate() {
        if let Err(error) = ctx.step("book", service, part).await {
            for part in parts[..booked].iter().rev() {
                ctx.step("undo", service, part).attempts(10).await?;
            }
            return Err(error);
        }
    }
    Ok(())
}

pub async fn saga(engine: &TestEngine) -> Result<()> {
    assert!(result(engine, TRIP, words("flight hotel unavailable")).await.unwrap_err().is("Unavailable"));
    assert_eq!(performed(engine, "undo").await, "hotel flight");
    Ok(())
}

const RENTAL: Workflow<String, ()> = Workflow::new("rental");

/// Releases its machine even if it is cancelled.
async fn rental(ctx: Ctx, machine: String) -> Result<()> {
    let lease = ctx.shield(move || ctx.step("acquire", service, &machine)).await?;
    let outcome = ctx.sleep("lease", DAY).await;
    ctx.shield(move || ctx.step("release", service, &lease)).await?;
    outcome
}

pub async fn cancellation_with_cleanup(engine: &TestEngine) -> Result<()> {
    let run = start(engine, RENTAL, "gpu".into()).await?;
    run.cancel("no longer needed").await?;
    assert!(run.result().await.unwrap_err().is(kind::WORKFLOW_CANCELLED));
    assert_eq!(performed(engine, "release").await, "acquire(gpu)");
    Ok(())
}

const SUBSCRIPTION: Workflow<String, String> = Workflow::new("subscription");

/// Bills each month, and ends with a farewell when it is cancelled.
async fn subscription(ctx: Ctx, customer: String) -> Result<String> {
    let month = async || {
        ctx.step("bill", service, &customer).await?;
        ctx.sleep("month", 30 * DAY).await
    };
    loop {
        match month().await {
            Err(error) if error.is_cancelled() => return ctx.step("farewell", service, &customer).await,
            outcome => outcome?,
        }
    }
}

pub async fn cancellation_as_an_outcome(engine: &TestEngine) -> Result<()> {
    let run = start(engine, SUBSCRIPTION, "ann".into()).await?;
    wait(engine, 45 * DAY).await;
    run.cancel("").await?;
    assert_eq!([run.result().await?, performed(engine, "bill").await], ["farewell(ann)", "ann ann"]);
    Ok(())
}

const CAMPAIGN: Workflow<Vec<String>, ()> = Workflow::new("campaign");

/// Goes on after one item's error, but performs no further item once it is cancelled.
async fn campaign(ctx: Ctx, readers: Vec<String>) -> Result<()> {
    let mail = async |reader| {
        ctx.step("mail", service, &reader).await?;
        ctx.sleep("pause", DAY).await
    };
    let outcomes: Vec<_> = stream::iter(readers).map(mail).buffer_unordered(2).collect().await;
    outcomes.into_iter().collect()
}

pub async fn cancelled_batch(engine: &TestEngine) -> Result<()> {
    let run = start(engine, CAMPAIGN, words("ann bo cy di")).await?;
    wait(engine, HOUR).await;
    run.cancel("").await?;
    assert!(run.result().await.unwrap_err().is(kind::WORKFLOW_CANCELLED));
    assert_eq!(engine.effects::<String>("mail").await.len(), 2);
    Ok(())
}

const INVOICE: Workflow<String, u64> = Workflow::new("invoice");
const PAID: Signal<u64> = Signal::new("paid");

/// Sends reminders in the background. Dropping their task cancels it.
async fn invoice(ctx: Ctx, customer: String) -> Result<u64> {
    let _reminders = ctx.spawn::<()>(async move {
        loop {
            ctx.sleep("day", DAY).await?;
            ctx.step("remind", service, &customer).await?;
        }
    });
    ctx.wait_for(PAID).await
}

pub async fn background_task(engine: &TestEngine) -> Result<()> {
    let run = start(engine, INVOICE, "ann".into()).await?;
    wait(engine, 60 * HOUR).await;
    run.signal(PAID, &990).await?;
    assert_eq!((run.result().await?, &*performed(engine, "remind").await), (990, "ann ann"));
    Ok(())
}

const PRINTER: Workflow<(), ()> = Workflow::new("printer");
const PRINT: Signal<String> = Signal::new("print");

/// Takes its jobs from a channel, one at a time, until it is cancelled.
async fn printer(ctx: Ctx, (): ()) -> Result<()> {
    let (sender, mut jobs) = tokio::sync::mpsc::channel(100);
    ctx.on_signal(PRINT, async move |job| Ok(sender.send(job).await?));
    while let Some(job) = jobs.recv().await {
        ctx.step("print", service, &job).await?;
    }
    Ok(())
}

pub async fn cancelled_actor(engine: &TestEngine) -> Result<()> {
    let run = start(engine, PRINTER, ()).await?;
    for job in words("memo map") {
        run.signal(PRINT, &job).await?;
    }
    wait(engine, HOUR).await;
    run.cancel("").await?;
    assert!(run.result().await.unwrap_err().is(kind::WORKFLOW_CANCELLED));
    assert_eq!(performed(engine, "print").await, "memo map");
    Ok(())
}
