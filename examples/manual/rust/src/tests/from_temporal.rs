//! The recipes of the page on Temporal work with default settings, and across a crash.

use super::{DAY, HOUR, MINUTE, SECOND, printed};
use crate::from_temporal::*;
use fusee::testing::{self, TestEngine};
use fusee::{Config, Ctx, Engine, Result, Step, Workflow, kind};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

const WAITING: Workflow<(), ()> = Workflow::new("waiting");

/// The cases share a host, which takes a second to start.
#[tokio::test]
async fn the_recipes_survive_a_crash() {
    let workflows = [
        PAYMENT.define(payment),
        DEBOUNCER.define(debouncer),
        MANAGER.define(manager),
        MIRROR.define(mirror),
        DROP_MIRROR.define(drop_mirror),
    ];
    let config = workflows.into_iter().fold(Config::new(), Config::workflow);
    testing::run(config, async |sim| {
        check_reports(sim).await?;
        check_debouncer(sim).await?;
        check_fork(sim).await?;
        check_another_workflow(sim).await
    })
    .await;
}

async fn check_reports(sim: &TestEngine) -> Result<()> {
    let run = sim.start(PAYMENT, "payment-1", &990).await?;
    sim.skip(SECOND).await;
    assert_eq!(printed(), ["payment/charge, attempt 1: no answer"]);
    sim.crash().await;
    assert_eq!(run.result().await?, "paid 990");
    assert_eq!(printed(), ["payment/charge, attempt 2: no answer"]);
    Ok(())
}

async fn check_debouncer(sim: &TestEngine) -> Result<()> {
    mark_changed(sim, "thread").await?;
    assert_eq!(sim.get(DEBOUNCER, "thread").result().await?, 1);
    assert_eq!(printed(), ["syncing"]);

    mark_changed(sim, "thread").await?;
    sim.skip(30 * SECOND).await;
    mark_changed(sim, "thread").await?;
    sim.crash().await;
    sim.skip(MINUTE).await;
    assert!(printed().is_empty());
    assert_eq!(sim.get(DEBOUNCER, "thread").result().await?, 1);
    assert_eq!(printed(), ["syncing"]);
    Ok(())
}

async fn check_fork(sim: &TestEngine) -> Result<()> {
    let run = sim.start(MANAGER, "manager-1", &1).await?;
    sim.skip(36 * HOUR).await;
    sim.crash().await;
    sim.skip(DAY).await;
    sim.get(MANAGER, "manager-1").signal(STOP, &()).await?;
    assert_eq!(run.result().await?, 3);
    assert_eq!(printed(), ["day 1", "day 2", "day 3"]);

    let run = sim.start(MANAGER, "manager-2", &1).await?;
    sim.skip(HOUR).await;
    run.cancel("").await?;
    assert!(run.result().await.unwrap_err().is(kind::WORKFLOW_CANCELLED));
    assert_eq!(printed(), ["day 1"]);
    Ok(())
}

async fn check_another_workflow(sim: &TestEngine) -> Result<()> {
    let run = sim.start(MIRROR, "mirror-1", &"orders".into()).await?;
    run.signal(DELETED, &()).await?;
    sim.skip(MINUTE).await;
    sim.crash().await;
    assert_eq!(run.result().await?, "dropped orders");
    assert_eq!(sim.get(DROP_MIRROR, "mirror-1-drop").result().await?, "dropped orders");
    assert_eq!(printed(), ["dropping orders"]);
    Ok(())
}

/// Opens an engine whose workflow calls a reported step. The step sends a message before and after.
async fn open_with<F: Future<Output = Result<()>> + Send + 'static>(
    function: fn(Step, ()) -> F,
    drain: &str,
) -> Result<(Engine, UnboundedReceiver<()>)> {
    let (sender, events) = unbounded_channel();
    let code = move |step: Step, ()| {
        let sender = sender.clone();
        async move {
            sender.send(())?;
            let outcome = reported(function, step, ()).await;
            sender.send(())?;
            outcome
        }
    };
    let waiting = WAITING.define(move |ctx: Ctx, ()| {
        let code = code.clone();
        async move { ctx.step("wait", code, &()).await }
    });
    let config = Config::new().dir(":memory:").setting("drain", drain);
    Ok((Engine::open(config.workflow(waiting)).await?, events))
}

#[tokio::test]
async fn a_stopped_step_is_reported_unless_its_process_closes() -> Result<()> {
    async fn fail_at_the_stop(step: Step, (): ()) -> Result<()> {
        step.intercept_stop().await;
        Err("stopped".into())
    }
    let (engine, mut events) = open_with(fail_at_the_stop, "1ms").await?;

    let run = engine.start(WAITING, "cancelled", &()).await?;
    events.recv().await.unwrap();
    run.cancel("").await?;
    events.recv().await.unwrap();
    assert_eq!(printed(), ["waiting/wait, attempt 1: stopped"]);

    engine.start(WAITING, "closed", &()).await?;
    events.recv().await.unwrap();
    engine.close().await?;
    events.recv().await.unwrap();
    assert!(printed().is_empty());
    Ok(())
}

#[tokio::test]
async fn a_step_that_leaves_during_the_drain_is_not_reported() -> Result<()> {
    async fn leave(step: Step, (): ()) -> Result<()> {
        loop {
            step.leave_if_closing()?;
            tokio::time::sleep(SECOND / 100).await;
        }
    }
    let (engine, mut events) = open_with(leave, "1m").await?;

    engine.start(WAITING, "closed", &()).await?;
    events.recv().await.unwrap();
    engine.close().await?;
    events.recv().await.unwrap();
    assert!(printed().is_empty());
    Ok(())
}
