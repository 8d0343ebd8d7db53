//! Work in parallel, and races.

use super::harness::*;
use super::services::*;
use fusee::options::Limit;
use fusee::testing::TestEngine;
use fusee::{Config, Ctx, Result, Workflow};
use futures_util::future::{join_all, try_join_all};
use std::time::Duration;

pub fn define(config: Config) -> Config {
    config
        .workflow(COMPARISON.define(comparison))
        .workflow(BATCH.define(batch))
        .workflow(BROADCAST.define(broadcast))
        .workflow(TRANSFER.define(transfer))
        .workflow(DOWNLOAD.define(download))
        .workflow(SLOW_ORDER.define(slow_order))
        .workflow(REPORT.define(report))
        .workflow(CRAWL.define(crawl))
}

const COMPARISON: Workflow<Vec<String>, Vec<String>> = Workflow::new("comparison");

/// Asks all shops at once.
async fn comparison(ctx: Ctx, shops: Vec<String>) -> Result<Vec<String>> {
    try_join_all(shops.iter().map(|shop| ctx.step("offer", service, shop))).await
}

pub async fn fan_out(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, COMPARISON, words("a b c")).await?, ["offer(a)", "offer(b)", "offer(c)"]);
    Ok(())
}

const BATCH: Workflow<Vec<String>, Vec<String>> = Workflow::new("batch");

/// Works on two items at a time, and begins the next when one ends.
async fn batch(ctx: Ctx, files: Vec<String>) -> Result<Vec<String>> {
    let index = async move |file| {
        let text = ctx.step("read", service, &file).await?;
        ctx.step("index", service, &text).await
    };
    ctx.map(files, 2, index).await
}

pub async fn sliding_window(engine: &TestEngine) -> Result<()> {
    assert_eq!(
        result(engine, BATCH, words("a b c")).await?,
        words("index(read(a)) index(read(b)) index(read(c))")
    );
    Ok(())
}

const BROADCAST: Workflow<Vec<String>, usize> = Workflow::new("broadcast");

/// Lets every step end, and counts those that fail.
async fn broadcast(ctx: Ctx, phones: Vec<String>) -> Result<usize> {
    let mut failures = 0;
    for outcome in join_all(phones.iter().map(|phone| ctx.step("text", service, phone))).await {
        match outcome {
            Err(error) if error.is("Unavailable") => failures += 1,
            outcome => _ = outcome?,
        }
    }
    Ok(failures)
}

pub async fn all_settled(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, BROADCAST, words("unavailable 1 unavailable")).await?, 2);
    Ok(())
}

const TRANSFER: Workflow<String, String> = Workflow::new("transfer");

/// Has two steps in parallel, and fails with the first error that it meets.
async fn transfer(ctx: Ctx, account: String) -> Result<String> {
    let fraud = ctx.step("fraud", service, &account).start();
    ctx.step("balance", slow_service, &account).await?;
    fraud.await
}

pub async fn early_return(engine: &TestEngine) -> Result<()> {
    assert!(result(engine, TRANSFER, "unavailable".into()).await.unwrap_err().is("Unavailable"));
    Ok(())
}

const DOWNLOAD: Workflow<String, String> = Workflow::new("download");

/// Takes the mirror that answers first, and cancels the other.
async fn download(ctx: Ctx, file: String) -> Result<String> {
    tokio::select! {
        content = ctx.step("far", slow_service, &file) => content,
        content = ctx.step("near", service, &file) => content,
    }
}

pub async fn pick_first(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, DOWNLOAD, "a.zip".into()).await?, "near(a.zip)");
    Ok(())
}

const SLOW_ORDER: Workflow<String, String> = Workflow::new("slow-order");

/// Has a deadline that may already have passed when it looks at its last step.
async fn slow_order(ctx: Ctx, item: String) -> Result<String> {
    let deadline = ctx.sleep("deadline", MINUTE);
    let packing = ctx.step("pack", slow_service, &item).start();
    ctx.sleep("cool-off", 5 * MINUTE).await?;
    tokio::select! {
        late = deadline => late.map(|()| "too late".into()),
        parcel = packing => parcel,
    }
}

pub async fn select_with_a_timer(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, SLOW_ORDER, "tea".into()).await?, "too late");
    Ok(())
}

const REPORT: Workflow<String, Option<String>> = Workflow::new("report");

/// Races a task with a timer. Both may have ended before the race looks at them.
async fn report(ctx: Ctx, month: String) -> Result<Option<String>> {
    let work = ctx.spawn(async move { ctx.step("collect", service, &month).await.map(Some) });
    let deadline = ctx.spawn(async move { ctx.sleep("deadline", MINUTE).await.map(|()| None) });
    ctx.step("warm-up", slow_service, &"printer".into()).await?;
    ctx.race([work, deadline]).await
}

pub async fn race_with_a_timer(engine: &TestEngine) -> Result<()> {
    assert_eq!(result(engine, REPORT, "may".into()).await?.as_deref(), Some("collect(may)"));
    Ok(())
}

const CRAWL: Workflow<Vec<String>, Vec<String>> = Workflow::new("crawl");

/// Shares a limit with all other runs.
async fn crawl(ctx: Ctx, pages: Vec<String>) -> Result<Vec<String>> {
    let fetch = |page| ctx.step("fetch", service, page).limit(Limit::new("site", 1).per(MINUTE));
    try_join_all(pages.iter().map(fetch)).await
}

pub async fn rate_limit(engine: &TestEngine) -> Result<()> {
    let began = engine.skip(Duration::ZERO).await;
    assert_eq!(result(engine, CRAWL, words("a b c")).await?, ["fetch(a)", "fetch(b)", "fetch(c)"]);
    assert!(engine.skip(Duration::ZERO).await >= began + 2 * MINUTE);
    Ok(())
}
