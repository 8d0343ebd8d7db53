//! No signal is lost, whatever the code does with its waits.

use crate::support::*;

lenient_cases!(the_sdk_warns_only_of_the_late_signals_that_the_host_cannot_see);
cases!(
    a_signal_that_has_arrived_and_lost_goes_to_the_next_wait,
    a_race_of_buffered_signals_loses_none,
    a_signal_passes_through_a_pending_wait_to_a_handler_that_counts_as_running,
    a_handler_gets_a_returned_signal_before_the_buffered_ones,
    an_empty_signal_is_no_timeout_and_a_wrong_one_stays_unread,
    the_next_run_gets_the_signals_that_its_input_lacks,
    a_wait_that_loses_at_once_leaves_all_signals_in_their_order,
);

/// Sends a script some signals at its first wait, and returns its result.
async fn poked(engine: &TestEngine, values: &[i64], script: Script) -> Result<Value> {
    let run = start(engine, script).await?;
    for value in values {
        run.signal(POKE, value).await?;
    }
    Ok(run.result().await?)
}

async fn a_signal_that_has_arrived_and_lost_goes_to_the_next_wait(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let (wait, step) = (ctx.wait_for(POKE).start(), ctx.step("a", echo, &1).start());
        hours(ctx, 1).await?;
        (
            select! { got = wait => got?, got = step => got? },
            ctx.wait_for(POKE).timeout(Duration::ZERO).await?,
        )
    });
    assert_eq!(poked(engine, &[7], script).await?, json!([1, 7]));
    Ok(())
}

async fn a_race_of_buffered_signals_loses_none(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        hours(ctx, 1).await?;
        let first = select! { got = ctx.wait_for(POKE) => got?, got = ctx.wait_for(POKE) => -got? };
        let second = ctx.race([ctx.spawn(ctx.wait_for(POKE)), ctx.spawn(ctx.wait_for(POKE))]).await?;
        (first, second, ctx.wait_for(POKE).await?)
    });
    assert_eq!(poked(engine, &[1, 2, 3], script).await?, json!([1, 2, 3]));
    Ok(())
}

async fn a_signal_passes_through_a_pending_wait_to_a_handler_that_counts_as_running(
    engine: &TestEngine,
) -> Result<()> {
    let script = script!(|ctx| {
        let (first, second) = (ctx.wait_for(POKE).start(), ctx.wait_for(POKE).start());
        hours(ctx, 1).await?;
        first.cancel();
        assert!(second.is_finished() && first.await.is_err());
        drop(second);
        let got = Rc::new(Cell::new(0));
        let slot = got.clone();
        ctx.on_signal(POKE, async move |value| {
            ctx.step("a", echo, &value).await.map(|value| slot.set(value))
        });
        ctx.condition(|| ctx.handlers_done()).await?;
        got.get()
    });
    assert_eq!(poked(engine, &[7], script).await?, 7);
    Ok(())
}

async fn a_handler_gets_a_returned_signal_before_the_buffered_ones(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let (wait, (sender, mut got)) = (ctx.wait_for(POKE).start(), tokio::sync::mpsc::unbounded_channel());
        hours(ctx, 1).await?;
        drop(wait);
        ctx.on_signal(POKE, async move |value| Ok(sender.send(value)?));
        (got.recv().await, got.recv().await)
    });
    assert_eq!(poked(engine, &[1, 2], script).await?, json!([1, 2]));
    Ok(())
}

async fn an_empty_signal_is_no_timeout_and_a_wrong_one_stays_unread(engine: &TestEngine) -> Result<()> {
    const GO: Signal<()> = Signal::new("go");
    let script = script!(|ctx| {
        let buffered = || ctx.wait_for(POKE).timeout(Duration::ZERO);
        (ctx.wait_for(GO).timeout(Duration::MAX).await?.is_some(), buffered().await?, buffered().await?)
    });
    let run = start(engine, script).await?;
    run.signal(Signal::new("poke"), &json!("seven")).await?;
    run.signal(POKE, &7).await?;
    run.signal(GO, &()).id("go").await?;
    assert_eq!(run.result().await?, json!([true, 7, null]));
    Ok(())
}

async fn the_next_run_gets_the_signals_that_its_input_lacks(engine: &TestEngine) -> Result<()> {
    const OTHER: Signal<i64> = Signal::new("other");
    let script = script!(|ctx, earlier| {
        let (wait, (sender, mut got)) = (ctx.wait_for(OTHER).start(), tokio::sync::mpsc::unbounded_channel());
        ctx.on_signal(POKE, async move |value| Ok(sender.send(value)?));
        hours(ctx, 1).await?;
        if earlier == 0 {
            ctx.shield(move || hours(ctx, 1)).detach();
            ctx.continue_as_new(SCRIPT, &got.try_recv()?).await?;
        }
        (earlier, got.try_recv()?, wait.await?)
    });
    let run = start(engine, script).with_signal(POKE, &1).await?;
    run.signal(OTHER, &5).await?;
    engine.skip(HOUR * 3 / 2).await;
    run.signal(POKE, &10).await?;
    assert_eq!(run.result().await?, json!([1, 10, 5]));
    Ok(())
}

async fn a_wait_that_loses_at_once_leaves_all_signals_in_their_order(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx, earlier| {
        select! { biased; _ = ctx.wait_for(POKE) => {}, () = async {} => {} }
        hours(ctx, 1).await?;
        let first = select! { _ = ctx.wait_for(POKE), if false => 0, got = ctx.wait_for(POKE) => got? };
        if earlier == 0 {
            select! { biased; _ = ctx.wait_for(POKE) => {}, () = async {} => {} }
            hours(ctx, 1).await?;
            ctx.continue_as_new(SCRIPT, &first).await?;
        }
        (earlier, first, ctx.wait_for(POKE).await?)
    });
    assert_eq!(poked(engine, &[1, 2, 3], script).await?, json!([1, 2, 3]));

    let script = script!(|ctx| {
        select! { biased; _ = ctx.wait_for(POKE) => {}, () = async {} => {} }
        mark(ctx, "work").await?;
        tokio::try_join!(ctx.wait_for(POKE), ctx.wait_for(POKE))?
    });
    assert_eq!(poked(engine, &[1, 2], script).await?, json!([1, 2]));
    Ok(())
}

async fn the_sdk_warns_only_of_the_late_signals_that_the_host_cannot_see(engine: &TestEngine) -> Result<()> {
    for is_end_delayed in [false, true] {
        let script = script!(|ctx| {
            ctx.on_signal(POKE, async |_| Ok(()));
            if is_end_delayed {
                ctx.shield(move || hours(ctx, 1)).detach();
            }
        });
        let run = start(engine, script).with_signal(POKE, &1).await?;
        run.result().await?;
        assert_eq!(logged(&run, "after the workflow has returned"), usize::from(is_end_delayed));
        assert_eq!(logged(&run, "[late-signal-handler]"), 1);
    }
    Ok(())
}
