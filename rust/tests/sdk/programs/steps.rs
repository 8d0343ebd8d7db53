//! Steps, their retries and their errors.

use super::harness::*;
use super::services::*;
use fusee::options::Retry;
use fusee::testing::TestEngine;
use fusee::{CompletionToken, Config, Ctx, Error, RemoteStep, Result, Step, Timestamp, Workflow, kind};
use std::collections::BTreeMap;
use std::sync::Arc;

pub fn define(config: Config) -> Config {
    config
        .workflow(CHECKOUT.define(checkout))
        .workflow(DELIVERY.define(delivery))
        .workflow(PAYMENT.define(payment))
        .workflow(WATCH_JOB.define(watch_job))
        .workflow(NEWSLETTER.define(newsletter))
        .workflow(PAYROLL.define(payroll))
        .workflow(IMPORT.define(import))
        .workflow(QUOTE.define(quote))
        .workflow(SIGNATURE.define(signature))
        .workflow(THUMBNAIL.define(thumbnail))
        .workflow(VOUCHER.define(voucher))
        .workflow(ONBOARDING.define(onboarding_by_letter))
        .workflow(ONBOARDING.define(onboarding).version("2"))
}

pub const CHECKOUT: Workflow<String, String> = Workflow::new("checkout");

/// Calls one step after the other, and passes each result on.
async fn checkout(ctx: Ctx, item: String) -> Result<String> {
    let reservation = ctx.step("reserve", service, &item).await?;
    ctx.step("ship", service, &reservation).await
}

pub async fn sequence(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, CHECKOUT, "tea".into()).await?, "ship(reserve(tea))");
    Ok(())
}

const DELIVERY: Workflow<String, u64> = Workflow::new("delivery");

/// Retries a step with a growing delay, and obeys the delay that the service asks for.
async fn delivery(ctx: Ctx, url: String) -> Result<u64> {
    ctx.step("post", post, &url).retry(Retry::new(5).initial(MINUTE)).await
}

async fn post(step: Step, _url: String) -> Result<u64> {
    match step.attempt() {
        1 => Err("connection refused".into()),
        2 => Err(Error::from("too many requests").retry_after(HOUR)),
        attempt => Ok(attempt),
    }
}

pub async fn retries(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, DELIVERY, "/hook".into()).await?, 3);
    Ok(())
}

const PAYMENT: Workflow<Vec<String>, String> = Workflow::new("payment");

/// Tries another card after an error of its own kind.
async fn payment(ctx: Ctx, cards: Vec<String>) -> Result<String> {
    for card in cards {
        match ctx.step("charge", charge_card, &card).attempts(3).await {
            Err(error) if error.is("Declined") => continue,
            outcome => return outcome,
        }
    }
    Err("every card was declined".into())
}

async fn charge_card(step: Step, card: String) -> Result<String> {
    if card == "expired" {
        return Err(Error::new("Declined", "the card has expired").non_retryable());
    }
    service(step, card).await
}

pub async fn typed_errors(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, PAYMENT, words("expired visa")).await?, "charge(visa)");
    Ok(())
}

const WATCH_JOB: Workflow<String, u32> = Workflow::new("watch-job");

/// Polls a job through a closure that has captured a client, with the same input each time.
async fn watch_job(ctx: Ctx, job: String) -> Result<u32> {
    let client = Arc::new(JobClient { ready_at_poll: 3 });
    let is_ready = move |step, job: String| std::future::ready(Ok(client.is_ready(&step, &job)));
    let mut polls = 1;
    while !ctx.step("poll", is_ready.clone(), &job).await? {
        ctx.sleep("pause", MINUTE).await?;
        polls += 1;
    }
    Ok(polls)
}

pub async fn polling(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, WATCH_JOB, "job-1".into()).await?, 3);
    Ok(())
}

const NEWSLETTER: Workflow<Vec<String>, ()> = Workflow::new("newsletter");

/// Loops over a list, and its step is a closure.
async fn newsletter(ctx: Ctx, readers: Vec<String>) -> Result<()> {
    for reader in readers {
        let receipt = ctx.step("mail", move |step, ()| service(step, reader.clone()), &()).await?;
        ctx.step("file", service, &receipt).await?;
    }
    Ok(())
}

pub async fn closures_in_a_loop(engine: &TestEngine) -> Result<()> {
    result(engine, NEWSLETTER, words("ann bo")).await?;
    assert_eq!(performed(engine, "file").await, "mail(ann) mail(bo)");
    Ok(())
}

const PAYROLL: Workflow<BTreeMap<String, u64>, u64> = Workflow::new("payroll");

/// Visits a map in the order of its keys.
async fn payroll(ctx: Ctx, wages: BTreeMap<String, u64>) -> Result<u64> {
    for (name, cents) in &wages {
        ctx.step("pay", service, &format!("{name}:{cents}")).await?;
    }
    Ok(wages.values().sum())
}

pub async fn sorted_map(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, PAYROLL, [("bo".into(), 2), ("ann".into(), 1)].into()).await?, 3);
    assert_eq!(performed(engine, "pay").await, "ann:1 bo:2");
    Ok(())
}

const IMPORT: Workflow<u32, u32> = Workflow::new("import");

/// Reports its progress, so that its next attempt resumes there. It returns that row.
async fn import(ctx: Ctx, rows: u32) -> Result<u32> {
    ctx.step("import", import_rows, &rows).attempts(3).heartbeat(MINUTE).await
}

async fn import_rows(step: Step, rows: u32) -> Result<u32> {
    let first = step.last_heartbeat()?.unwrap_or(0);
    for row in first..rows {
        if row == 3 && step.attempt() == 1 {
            return Err("the connection has broken".into());
        }
        step.heartbeat(&(row + 1))?;
    }
    Ok(first)
}

pub async fn heartbeats(engine: &TestEngine) -> Result<()> {
    assert!(result(engine, IMPORT, 5).await? >= 3);
    Ok(())
}

const QUOTE: Workflow<String, String> = Workflow::new("quote");

/// Falls back on a default if its step takes too long.
async fn quote(ctx: Ctx, item: String) -> Result<String> {
    match ctx.step("price", slow_service, &item).timeout(MINUTE).await {
        Err(error) if error.is(kind::STEP_TIMEOUT) => Ok("list price".into()),
        outcome => outcome,
    }
}

pub async fn step_timeout(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, QUOTE, "tea".into()).await?, "list price");
    Ok(())
}

const SIGNATURE: Workflow<String, String> = Workflow::new("signature");

/// Hands out a token, and waits until another system completes it.
async fn signature(ctx: Ctx, document: String) -> Result<String> {
    let mail_token =
        async |step, completion: CompletionToken| service(step, completion.token).await.map(drop);
    let signer: String = ctx.completion("sign", mail_token).timeout(3 * DAY).await?;
    Ok(format!("{document} signed by {signer}"))
}

pub async fn completion(engine: &TestEngine) -> Result<()> {
    let run = start(engine, SIGNATURE, "lease".into()).await?;
    wait(engine, HOUR).await;
    engine.complete(&engine.effects::<CompletionToken>("sign").await[0].token, &"ann".to_owned()).await?;
    assert_eq!(run.result().await?, "lease signed by ann");
    Ok(())
}

const THUMBNAIL: Workflow<String, String> = Workflow::new("thumbnail");
const RESIZE: RemoteStep<String, String> = RemoteStep::new("images", "resize");

/// Leaves its step to a step worker, which may be in another language.
async fn thumbnail(ctx: Ctx, image: String) -> Result<String> {
    ctx.remote(RESIZE, &image).attempts(3).await
}

pub async fn remote_step(engine: &TestEngine) -> Result<()> {
    engine.stub("resize", service);
    assert_eq!(result(engine, THUMBNAIL, "cat.png".into()).await?, "resize(cat.png)");
    Ok(())
}

const VOUCHER: Workflow<(), String> = Workflow::new("voucher");

/// Draws an ID, a number and the time, which stay the same after a crash.
async fn voucher(ctx: Ctx, (): ()) -> Result<String> {
    let code = format!("{}-{:.2}-{}", ctx.uuid(), ctx.random(), Timestamp(ctx.now()));
    ctx.log(fusee::Level::Info, format_args!("issuing the voucher {code}"));
    ctx.step("issue", service, &code).await?;
    Ok(code)
}

pub async fn drawn_values(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, VOUCHER, ()).await?, performed(engine, "issue").await);
    Ok(())
}

const ONBOARDING: Workflow<String, String> = Workflow::new("onboarding");

async fn onboarding_by_letter(ctx: Ctx, user: String) -> Result<String> {
    ctx.step("letter", service, &user).await
}

/// Is the second version of its workflow, and has a patch.
async fn onboarding(ctx: Ctx, mut user: String) -> Result<String> {
    if ctx.patched("verify-first") {
        user = ctx.step("verify", service, &user).await?;
    }
    ctx.step("mail", service, &user).await
}

pub async fn versions_and_patches(engine: &TestEngine) -> Result<()> {
    let old = engine.start(ONBOARDING, "old", &"ann".into()).version("1").await?;
    assert_eq!(result(engine, ONBOARDING, "bo".into()).await?, "mail(verify(bo))");
    assert_eq!(old.result().await?, "letter(ann)");
    Ok(())
}
