//! The journal's order decides a race, and neither a signal nor an error gets lost in one.

use crate::support::*;

cases!(
    a_signal_wins_if_it_has_arrived_before_the_deadline_or_the_childs_end,
    a_step_that_fails_in_a_handler_holds_the_run,
    the_first_error_of_parallel_steps_fails_the_run,
    a_leftover_task_that_only_waits_holds_nothing,
    a_wait_that_has_lost_swallows_no_signal,
);

/// The code is busy for three hours, and the signal's rival ends after two.
async fn a_signal_wins_if_it_has_arrived_before_the_deadline_or_the_childs_end(
    engine: &TestEngine,
) -> Result<()> {
    for (half_hours, winner) in [(1, "signal"), (5, "rival")] {
        let timer: Script = script!(|ctx| {
            let deadline = hours(ctx, 2).start();
            hours(ctx, 3).await?;
            select! {
                ended = deadline => ended.map(|()| "rival")?,
                poke = ctx.wait_for(POKE) => poke.map(|_| "signal")?,
            }
        });
        let child: Script = script!(|ctx, input| {
            if input == 1 {
                return hours(ctx, 2).await.map(|()| "");
            }
            let child = ctx.child(SCRIPT, &(ctx.info().id + "+child"), &1).start();
            hours(ctx, 3).await?;
            select! {
                biased;
                ended = child => ended.map(|_| "rival")?,
                poke = ctx.wait_for(POKE) => poke.map(|_| "signal")?,
            }
        });
        for script in [timer, child] {
            let run = start(engine, script).await?;
            engine.skip(HOUR * half_hours / 2).await;
            run.signal(POKE, &1).await?;
            assert_eq!(run.result().await?, winner);
        }
    }
    Ok(())
}

async fn a_wait_that_has_lost_swallows_no_signal(engine: &TestEngine) -> Result<()> {
    let dropped: Script = script!(|ctx| {
        select! { poke = ctx.wait_for(POKE) => poke.map(drop)?, ended = hours(ctx, 1) => ended? }
        ctx.wait_for(POKE).timeout(HOUR * 5).await?
    });
    let kept: Script = script!(|ctx| {
        let mut loser = ctx.wait_for(POKE);
        select! { poke = &mut loser => poke.map(drop)?, ended = hours(ctx, 1) => ended? }
        ctx.wait_for(POKE).timeout(HOUR * 5).await?
    });
    let returned: Script = script!(|ctx| {
        let _outcome = futures_util::future::select(ctx.wait_for(POKE), hours(ctx, 1)).await;
        ctx.wait_for(POKE).timeout(HOUR * 5).await?
    });
    let awaited_again: Script = script!(|ctx| {
        let (mut first, second) = (ctx.wait_for(POKE).start(), ctx.wait_for(POKE).start());
        select! { poke = &mut first => poke.map(drop)?, ended = hours(ctx, 1) => ended? }
        hours(ctx, 2).await?;
        let poke = first.await?;
        drop(second);
        poke
    });
    for (script, is_held) in [(dropped, false), (awaited_again, false), (kept, true), (returned, true)] {
        let run = start(engine, script).await?;
        engine.skip(HOUR * 2).await;
        run.signal(POKE, &7).await?;
        if is_held {
            engine.skip(HOUR * 9).await;
            assert_has(held_text(&run).await, &["forgotten-wait", "races.rs"]);
            run.terminate("").await?;
        } else {
            assert_eq!(run.result().await?, 7);
        }
    }
    Ok(())
}

async fn a_step_that_fails_in_a_handler_holds_the_run(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        ctx.on_signal(POKE, async move |_| fail_with(ctx, sold_out).await);
        hours(ctx, 1).await?
    });
    let run = start(engine, script).with_signal(POKE, &1).await?;
    engine.skip(HOUR * 2).await;
    assert_has(held_text(&run).await, &["sold out"]);
    run.terminate("").await?;
    Ok(())
}

async fn the_first_error_of_parallel_steps_fails_the_run(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let slow = ctx.step("slow", async |step, ()| testing::sleep(&step, HOUR).await, &());
        let _: ((), (), ()) = tokio::try_join!(slow, fail_with(ctx, sold_out), fail_with(ctx, sold_out))?;
    });
    assert_is(result_of(engine, script).await, &[kind::WORKFLOW_FAILED, "SoldOut"]);
    let script = script!(|ctx| {
        let (one, other) = (fail_with(ctx, sold_out).start(), fail_with(ctx, sold_out).start());
        (one.await?, other.await?)
    });
    assert_is(result_of(engine, script).await, &[kind::WORKFLOW_FAILED, "SoldOut"]);
    Ok(())
}

async fn a_leftover_task_that_only_waits_holds_nothing(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        ctx.spawn(ctx.wait_for(POKE)).detach();
        hours(ctx, 1).await?;
        "done"
    });
    assert_eq!(result_of(engine, script).await?, "done");
    Ok(())
}
