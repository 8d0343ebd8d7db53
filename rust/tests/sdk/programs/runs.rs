//! Children, chains of runs, schedules and queues.

use super::harness::*;
use super::messages::{APPROVE, Approval, EXPENSE};
use super::services::*;
use super::steps::CHECKOUT;
use fusee::options::{Calendar, ClosePolicy, Queue};
use fusee::testing::TestEngine;
use fusee::{Config, Ctx, Result, Timestamp, Update, Workflow};
use futures_util::future::try_join_all;
use std::cell::Cell;
use std::rc::Rc;

pub fn define(config: Config) -> Config {
    config
        .workflow(WHOLESALE.define(wholesale))
        .workflow(PURCHASE.define(purchase))
        .workflow(SIGNUP.define(signup))
        .workflow(EXPORT.define(export))
        .workflow(ACCOUNT.define(account))
        .workflow(BACKUP.define(backup))
        .workflow(RENDER.define(render).queue(Queue::new("renders").concurrency(1)))
        .workflow(REINDEX.define(reindex))
}

const WHOLESALE: Workflow<Vec<String>, Vec<String>> = Workflow::new("wholesale");

/// Starts a checkout for each item, as a child.
async fn wholesale(ctx: Ctx, items: Vec<String>) -> Result<Vec<String>> {
    let id = ctx.info().id;
    try_join_all(items.iter().map(|item| ctx.child(CHECKOUT, &format!("{id}-{item}"), item))).await
}

pub async fn children(engine: &TestEngine) -> Result<()> {
    assert_eq!(
        result(engine, WHOLESALE, words("tea cup")).await?,
        ["ship(reserve(tea))", "ship(reserve(cup))"]
    );
    Ok(())
}

const PURCHASE: Workflow<u64, String> = Workflow::new("purchase");

/// Approves the expense that it has started as a child.
async fn purchase(ctx: Ctx, cents: u64) -> Result<String> {
    let child = ctx.child(EXPENSE, &format!("{}-expense", ctx.info().id), &cents);
    child.signal(APPROVE, &Approval { by: "the parent".into(), note: None }).await?;
    child.await
}

pub async fn signal_to_a_child(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, PURCHASE, 990).await?, "approved by the parent");
    Ok(())
}

const SIGNUP: Workflow<String, ()> = Workflow::new("signup");

/// Starts a gift that outlives it.
async fn signup(ctx: Ctx, user: String) -> Result<()> {
    let gift = ctx.child(CHECKOUT, &format!("gift-{user}"), &"mug".into());
    gift.close_policy(ClosePolicy::Abandon).delay(DAY).started().await
}

pub async fn abandoned_child(engine: &TestEngine) -> Result<()> {
    result(engine, SIGNUP, "ann".into()).await?;
    assert_eq!(engine.get(CHECKOUT, "gift-ann").result().await?, "ship(reserve(mug))");
    Ok(())
}

const EXPORT: Workflow<u32, u32> = Workflow::new("export");

/// Handles one page in each run, so that its journal stays short.
async fn export(ctx: Ctx, page: u32) -> Result<u32> {
    ctx.step("export", service, &page.to_string()).await?;
    if page == 3 { Ok(page) } else { ctx.continue_as_new(EXPORT, &(page + 1)).await }
}

pub async fn continue_as_new(engine: &TestEngine) -> Result<()> {
    assert_eq!((result(engine, EXPORT, 1).await?, &*performed(engine, "export").await), (3, "1 2 3"));
    Ok(())
}

const ACCOUNT: Workflow<u64, ()> = Workflow::new("account");
const DEPOSIT: Update<u64, u64> = Update::new("deposit");

/// Lives for ever, and lets its handlers end before it continues as new.
async fn account(ctx: Ctx, opening: u64) -> Result<()> {
    let balance = Rc::new(Cell::new(opening));
    let changed = balance.clone();
    ctx.on_update(DEPOSIT, async move |cents| {
        ctx.step("book", service, &cents.to_string()).await?;
        changed.update(|balance| balance + cents);
        Ok(changed.get())
    });
    ctx.condition(|| balance.get() >= opening + 10 || ctx.should_continue_as_new()).await?;
    ctx.defer_updates();
    ctx.condition(|| ctx.handlers_done()).await?;
    ctx.continue_as_new(ACCOUNT, &balance.get()).await
}

pub async fn entity(engine: &TestEngine) -> Result<()> {
    let run = start(engine, ACCOUNT, 0).await?;
    for balance in [5, 10, 15] {
        assert_eq!(run.update(DEPOSIT, &5).await?, balance);
    }
    Ok(())
}

const BACKUP: Workflow<(), String> = Workflow::new("backup");

/// Starts from a schedule, and names its file after the time that it is for.
async fn backup(ctx: Ctx, (): ()) -> Result<String> {
    let start = ctx.info().schedule.ok_or("only a schedule may start a backup")?;
    ctx.step("dump", service, &Timestamp(start.scheduled_at).to_string()).await
}

pub async fn schedule(engine: &TestEngine) -> Result<()> {
    engine.schedules().put("nightly", Calendar::cron("30 3 * * *"), BACKUP, &()).await?;
    wait(engine, DAY).await;
    wait(engine, DAY).await;
    assert_eq!(performed(engine, "dump").await.matches("T03:30:00Z").count(), 2);
    Ok(())
}

const RENDER: Workflow<String, String> = Workflow::new("render");

/// Waits in a queue, which admits one run at a time, by priority.
async fn render(ctx: Ctx, film: String) -> Result<String> {
    ctx.step("render", slow_service, &film).await
}

pub async fn queue(engine: &TestEngine) -> Result<()> {
    start(engine, RENDER, "first".into()).await?;
    let ordinary = engine.start(RENDER, "ordinary", &"ordinary".into()).await?;
    engine.start(RENDER, "urgent", &"urgent".into()).priority(1).await?;
    ordinary.result().await?;
    assert_eq!(performed(engine, "render").await, "first urgent ordinary");
    Ok(())
}

const REINDEX: Workflow<String, String> = Workflow::new("reindex");

/// Runs once for several quick edits, with the last one's input.
async fn reindex(ctx: Ctx, text: String) -> Result<String> {
    ctx.step("index", service, &text).await
}

pub async fn debounce(engine: &TestEngine) -> Result<()> {
    for text in words("draft final") {
        engine.start(REINDEX, "page", &text).debounce(HOUR).await?;
        wait(engine, MINUTE).await;
    }
    assert_eq!(engine.get(REINDEX, "page").result().await?, "index(final)");
    assert_eq!(performed(engine, "index").await, "final");
    Ok(())
}
