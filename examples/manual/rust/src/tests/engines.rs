//! The programs that open an engine themselves, or need a state or the real clock.

use super::{DAY, TempDir, order_of, printed};
use crate::changing_code::{self, ORDER};
use crate::workflows::{self, CHECKOUT};
use crate::{pools, queues, steps};
use fusee::{Config, Engine, Result};
use std::process::Command;
use std::sync::Arc;

#[tokio::test]
async fn a_run_is_started_exported_and_replayed() -> Result<()> {
    let dir = TempDir::new("replay");
    workflows::start(&dir.0.join("data")).await?;
    assert_eq!(printed(), ["charging 990", "shipped tea"]);
    let mut export = Command::new(std::env::var("FUSEE_COMMAND").unwrap_or("fusee".into()));
    let output =
        export.args(["export", "journals", "--dir", "data"]).current_dir(&dir.0).output()?;
    assert!(output.status.success(), "{output:?}");
    crate::testing::replay(&dir.0.join("journals")).await;
    Ok(())
}

#[tokio::test]
async fn the_engine_serves_its_own_pool() -> Result<()> {
    let config = Config::new().dir(":memory:").workflow(pools::PUBLISH.define(pools::publish));
    let engine = Engine::open(config).await?;
    pools::take_work(&engine).await?;
    assert_eq!(
        engine.start(pools::PUBLISH, "a", &"film".into()).await?.result().await?,
        "film.mp4"
    );
    Ok(())
}

#[tokio::test]
async fn each_outcome_is_told_apart() -> Result<()> {
    let config = Config::new().dir(":memory:").workflow(CHECKOUT.define(workflows::checkout));
    let engine = Engine::open(config).await?;
    engine.start(CHECKOUT, "late", &order_of("tea")).delay(DAY).await?;
    assert_eq!(workflows::outcome(&engine, "late").await?, "in progress");

    engine.start(CHECKOUT, "light", &order_of("tea")).await?;
    engine.start(CHECKOUT, "heavy", &order_of("piano")).await?;
    engine.get(CHECKOUT, "late").terminate("a duplicate").await?;
    for (id, expected) in
        [("late", "stopped"), ("light", "shipped tea"), ("heavy", "failed"), ("other", "unknown")]
    {
        let mut outcome = "in progress".to_owned();
        // On a busy machine, any answer may come too late.
        while outcome == "in progress" {
            outcome = workflows::outcome(&engine, id).await?;
        }
        assert_eq!(outcome, expected);
    }
    Ok(())
}

#[tokio::test]
async fn the_tenant_reaches_the_step() {
    assert_eq!(workflows::greet_tenant().await.unwrap(), "hello, acme");
}

#[tokio::test]
async fn a_charge_has_five_attempts_and_one_key() {
    let keys = Arc::default();
    let config = Config::with_state(steps::Bank { outages: 5 + 4, keys: Arc::clone(&keys) });
    fusee::testing::run(config.workflow(steps::PAY.define(steps::pay)), async |engine| {
        for (id, expected) in [("a", "needs attention"), ("b", "payment-990")] {
            assert_eq!(engine.start(steps::PAY, id, &990).await?.result().await?, expected);
        }
        Ok(())
    })
    .await;
    assert_eq!(*keys.lock().unwrap(), [["a/1/1"; 5], ["b/1/1"; 5]].concat());
}

#[tokio::test]
async fn urgent_work_goes_first_and_customers_take_turns() -> Result<()> {
    let engine = queues::open_engine(":memory:".as_ref()).await?;
    engine.queues().pause("reports", "").await?;
    for (customer, title) in [("acme", "a1"), ("acme", "a2"), ("globex", "g1")] {
        queues::enqueue(&engine, customer, title.into()).await?;
    }
    queues::enqueue_urgent(&engine).await?;
    queues::slow_down(&engine).await?;
    engine.get(queues::REPORT, "report-a2").result().await?;
    let mut titles = printed();
    titles[1..3].sort();
    assert_eq!(titles, ["urgent", "a1", "g1", "a2"]);
    Ok(())
}

#[tokio::test]
async fn two_versions_run_side_by_side() -> Result<()> {
    let dir = TempDir::new("versions");
    let config = Config::new().dir(&dir.0).workflow(ORDER.define(changing_code::order_1));
    let old = Engine::open(config.setting("build", "old")).await?;
    old.start(ORDER, "order-1", &"tea".into()).await?;
    old.close().await?;

    let engine = changing_code::open_engine(&dir.0).await?;
    let run = engine.start(ORDER, "order-2", &"tea".into()).await?;
    assert_eq!(run.result().await?, "shipped tea");
    let query = "workflow = 'order' AND version = '1' AND status = 'running'";
    assert_eq!(engine.count(query).await?, 1);
    Ok(engine.close().await?)
}
