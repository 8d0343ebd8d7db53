//! A mistake holds only its own run, and names its line.

use crate::support::*;
use tokio::sync::Notify;

#[tokio::test]
async fn a_mistake_holds_its_run_with_its_line() -> Result<()> {
    static CLIENT: std::sync::OnceLock<Client> = std::sync::OnceLock::new();
    static SHARED: Notify = Notify::const_new();
    let engine = Engine::open(config()).await?;
    CLIENT.set(engine.client()).unwrap();
    let mistakes: Vec<(&str, Script)> = vec![
        ("out of bounds", script!(|_, index| [1][index as usize + 1])),
        ("in a task", script!(|ctx| ctx.spawn::<()>(async { panic!("in a task") }).await?)),
        ("only a step may use", script!(|_| tokio::time::sleep(HOUR).await)),
        ("only a step may use", script!(|_| tokio::spawn(async {}).await?)),
        ("of a client", script!(|ctx| CLIENT.get().unwrap().count(&ctx.info().id).await?)),
        ("NaN", script!(|ctx| ctx.write(Stream::new("a"), &f64::NAN))),
        ("without tasks", script!(|ctx| ctx.race::<()>([]).await?)),
        ("has not begun", script!(|ctx| ctx.wait_for(POKE).is_finished())),
        ("limit 0", script!(|ctx| ctx.map([1], 0, async |item| Ok(item)).await?)),
        ("without awaiting", script!(|ctx| drop(ctx.continue_as_new(SCRIPT, &1)))),
        ("in a task", script!(|ctx| ctx.spawn(ctx.continue_as_new(SCRIPT, &1)).await?)),
        ("another workflow", script!(|ctx| ctx.continue_as_new::<_, ()>(Workflow::new("b"), &1).await?)),
        ("`now` in a predicate", script!(|ctx| ctx.condition(|| ctx.now() == UNIX_EPOCH).await?)),
        ("a predicate", script!(|ctx| ctx.condition(|| hours(ctx, 1).is_finished()).await?)),
        (
            "data of the error",
            script!(|ctx| fail_with(ctx, sold_out).await.unwrap_err().data::<u8>("SoldOut").ok()),
        ),
        ("earlier await", script!(|ctx| (mark(ctx, "a").start(), mark(ctx, "b").await).0.attempts(2).await?)),
        (
            "already returned",
            script!(|ctx| {
                let mut step = mark(ctx, "a");
                (&mut step).await.and(step.await)?
            }),
        ),
        (
            "outside its run",
            script!(|ctx| {
                let wake = async |_, ()| {
                    SHARED.notify_waiters();
                    Ok(())
                };
                join!(SHARED.notified(), ctx.step("wake", wake, &())).1?
            }),
        ),
    ];
    for (text, mistake) in mistakes {
        assert_has(held_text(&start(&engine, mistake).await?).await, &[text, "mistakes.rs:"]);
    }

    const QUERY: Query<bool, f64> = Query::new("query");
    let script = script!(|ctx| {
        ctx.on_query(QUERY, move |draws| if draws { Ok(ctx.random()) } else { panic!("a bug") });
        let (sender, mut items) = tokio::sync::mpsc::channel(1);
        ctx.on_validated_update(
            Update::new("add"),
            move |item| Ok(sender.try_send(*item)?),
            async |_| Ok(()),
        );
        select! { biased; Some(item) = items.recv() => item, poke = ctx.wait_for(POKE) => poke? }
    });
    let run = start(&engine, script).await?;
    assert_is(run.query(QUERY, &true).await, &[kind::QUERY_FAILED, kind::READ_ONLY_VIOLATION]);
    assert_is(run.query(QUERY, &false).await, &[kind::QUERY_FAILED, kind::PANIC]);
    assert_is(run.update::<_, ()>(Update::new("add"), &9).await, &[kind::READ_ONLY_VIOLATION]);
    run.signal(POKE, &1).await?;
    assert_eq!(run.result().await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_blocked_turn_names_its_run_and_holds_it_only_if_it_keeps_blocking() -> Result<()> {
    static MAY_END: std::sync::Once = std::sync::Once::new();
    let engine = Engine::open(config().turn_timeout(Duration::from_millis(500))).await?;
    let run = start(&engine, script!(|ctx| ctx.wait_for(POKE).await.map(|_| MAY_END.wait())?)).await?;
    tokio::spawn(run.signal(POKE, &1).into_future());
    eventually(async || logged(&run, "has blocked all runs") == 1).await;
    MAY_END.call_once(|| {});
    run.result().await?;
    assert_eq!(logged(&run, "tries a turn again"), 1);
    assert_eq!(logged(&run, "[slow-turn]"), 2);

    let spinning = script!(|ctx| while !ctx.is_cancelled() {
        tokio::task::yield_now().await
    });
    assert_has(held_text(&start(&engine, spinning).await?).await, &["blocked every run", "mistakes.rs:"]);
    assert_eq!(result_of(&engine, script!(|_| "fine")).await?, "fine");
    Ok(())
}

#[tokio::test]
async fn a_held_run_performs_no_cleanup_and_goes_on_after_the_fix() -> Result<()> {
    let engine = Engine::open(config()).await?;
    let script = script!(|ctx| {
        let _lock = OnDrop(|| mark(ctx, "release").detach());
        ctx.step("quote", echo, &5).await.and(mark(ctx, "a").await)?;
        sold_out::<()>().unwrap();
    });
    let run = start(&engine, script).await?;
    assert_has(held_text(&run).await, &["sold out"]);

    deploy(run.id(), script!(|ctx| ctx.step("quote", echo, &true).await?));
    run.retry().await?;
    assert_has(held_text(&run).await, &["expected a boolean", "mistakes.rs:"]);

    deploy(run.id(), script!(|ctx| (ctx.step("quote", echo, &5).await?, mark(ctx, "a").await?).0));
    assert_eq!(run.retry().await?.result().await?, 5);
    assert_eq!(marks(&run).await, "a");
    Ok(())
}

#[tokio::test]
#[ignore = "it takes 30 seconds, so only `.ci/run rust-slow` runs it"]
async fn a_frozen_turn_stops_the_engine() -> Result<()> {
    let engine = Engine::open(config().turn_timeout(Duration::ZERO)).await?;
    let outcome = result_of(&engine, script!(|_| std::thread::sleep(HOUR))).await;
    assert_is(outcome, &[kind::ENGINE_STOPPED]);
    assert_has(engine.ended().await.unwrap_err(), &["run test-", "does not return"]);
    Ok(())
}
