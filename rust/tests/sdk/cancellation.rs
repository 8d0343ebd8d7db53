//! Cancellation, cleanup and shields.

use crate::support::*;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, stream};

cases!(
    an_error_in_a_map_waits_for_cleanup_and_begins_no_item,
    a_cancelled_map_begins_no_item_even_if_its_function_ignores_errors,
    a_cancellation_reaches_tasks_that_wait_for_a_limiter,
    a_cancelled_task_that_has_not_begun_never_does,
    a_task_keeps_a_result_that_precedes_its_cancellation,
    a_drop_does_not_cancel_a_task_again_and_the_run_waits_for_it,
    a_race_waits_for_the_cleanup_of_its_losers,
    all_waits_for_subtasks_and_reports_a_failed_cleanup,
    a_cancellation_and_the_failure_of_a_shield_do_not_hide_each_other,
    a_dropped_shield_ends_and_a_cancellation_meanwhile_ends_the_chain,
    a_run_waits_for_the_cleanup_of_a_handlers_task,
    a_cancellation_stays_one_within_other_error_types,
    a_continuation_that_ignores_a_cancellation_is_logged,
    a_cancellation_ends_code_that_waits_for_no_operation,
    a_task_that_waits_for_the_lock_of_another_can_still_clean_up,
    only_the_close_policy_applies_to_an_abandoned_child,
    an_earlier_cancellation_of_a_task_does_not_use_up_that_of_the_run,
    a_branch_that_has_missed_the_cancellation_gets_it_and_can_clean_up,
    a_cancelled_batch_begins_no_item_in_any_combinator,
    branches_that_know_of_the_cancellation_can_clean_up,
    further_items_of_a_cancelled_batch_give_no_warning,
    a_loser_that_has_only_waited_ends_at_once,
    a_cancelled_workflow_gets_its_lock_after_the_steps_of_a_handler
);

/// Waits for a day, and then leaves the marks `a` and `b` whatever has happened.
async fn tidy(ctx: Ctx) -> Result<()> {
    hours(ctx, 24).await.and(mark(ctx, "a").await).and(mark(ctx, "b").await)
}

/// Cancels a script at its first wait, and returns the kind of the innermost error with the marks.
async fn cancelled(engine: &TestEngine, script: Script) -> String {
    let run = start(engine, script).await.unwrap();
    run.cancel("").await.unwrap();
    let error = run.result().await.unwrap_err();
    format!("{}: {}", error.chain().last().unwrap().kind(), marks(&run).await)
}

async fn an_error_in_a_map_waits_for_cleanup_and_begins_no_item(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let work = ctx.map(0..3, 2, async move |item| if item == 1 { sold_out() } else { tidy(ctx).await });
        work.await.and(mark(ctx, "after").await)?
    });
    let run = start(engine, script).await?;
    assert_is(run.result().await, &["SoldOut"]);
    assert_eq!(marks(&run).await, "a b after");
    Ok(())
}

async fn a_cancelled_map_begins_no_item_even_if_its_function_ignores_errors(
    engine: &TestEngine,
) -> Result<()> {
    let script = script!(|ctx| {
        let work = ctx.map(0..2, 1, async move |_| Ok(tidy(ctx).await.is_ok()));
        work.await.and(mark(ctx, "undo").await)?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: a b undo");
    Ok(())
}

async fn a_cancellation_reaches_tasks_that_wait_for_a_limiter(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let limiter = tokio::sync::Semaphore::new(1);
        let mail = async move |name| {
            let _permit = limiter.acquire().await?;
            mark(ctx, name).await?;
            hours(ctx, 1).await
        };
        ctx.map(["first", "second"], 2, mail).await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: first");
    Ok(())
}

async fn a_cancelled_task_that_has_not_begun_never_does(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let task = ctx.spawn(async { sold_out::<()>() });
        task.cancel();
        task.await.unwrap_err().is_cancelled()
    });
    assert_eq!(result_of(engine, script).await?, true);
    Ok(())
}

async fn a_task_keeps_a_result_that_precedes_its_cancellation(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let (sender, receiver) = tokio::sync::oneshot::channel();
        let task = ctx.spawn(async move {
            let charge = ctx.step("charge", echo, &5).start();
            receiver.await?;
            Ok((charge.await?, mark(ctx, "next").await.is_ok(), mark(ctx, "undo").await.is_ok()))
        });
        hours(ctx, 1).await?;
        task.cancel();
        sender.send(()).unwrap();
        task.await?
    });
    assert_eq!(result_of(engine, script).await?, json!([5, false, true]));
    Ok(())
}

async fn a_drop_does_not_cancel_a_task_again_and_the_run_waits_for_it(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let _task = ctx.spawn(tidy(ctx));
        mark(ctx, "first").await?; // The task then waits first, and is cleaning up at the drop.
        hours(ctx, 1).await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: first a b");
    Ok(())
}

async fn a_race_waits_for_the_cleanup_of_its_losers(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let race = ctx.race([ctx.spawn(tidy(ctx)), ctx.spawn(hours(ctx, 1))]);
        race.await.and(mark(ctx, "after").await)?
    });
    assert_eq!(cancelled(engine, script.clone()).await, "WorkflowCancelled: a b after");
    let run = start(engine, script).await?;
    run.result().await?;
    assert_eq!(marks(&run).await, "a b after");
    Ok(())
}

async fn all_waits_for_subtasks_and_reports_a_failed_cleanup(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let task = ctx.spawn(async move {
            ctx.spawn(tidy(ctx)).detach();
            hours(ctx, 1).await.or(sold_out())
        });
        let outcome = ctx.all([ctx.spawn(hours(ctx, 1)), task]).await;
        ctx.shield(move || mark(ctx, "after")).await.and(outcome)?
    });
    assert_eq!(cancelled(engine, script).await, "SoldOut: a b after");
    Ok(())
}

async fn a_cancellation_and_the_failure_of_a_shield_do_not_hide_each_other(
    engine: &TestEngine,
) -> Result<()> {
    let script = script!(|ctx| {
        let declined = ctx.shield(async move || hours(ctx, 1).await.and(sold_out::<()>())).await;
        assert!(declined.unwrap_err().is("SoldOut") && ctx.is_cancelled());
        mark(ctx, "second card").await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: ");
    Ok(())
}

async fn a_dropped_shield_ends_and_a_cancellation_meanwhile_ends_the_chain(
    engine: &TestEngine,
) -> Result<()> {
    let script = script!(|ctx, round| {
        if round == 0 {
            drop(ctx.shield(move || tidy(ctx)).start());
            ctx.continue_as_new(SCRIPT, &1).await?;
        }
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: a b");
    Ok(())
}

async fn a_run_waits_for_the_cleanup_of_a_handlers_task(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let (sender, mut tasks) = tokio::sync::mpsc::unbounded_channel();
        ctx.on_signal(POKE, async move |_| Ok(sender.send(ctx.spawn(tidy(ctx)))?));
        hours(ctx, 1).await?;
        tasks.try_recv()?.cancel();
    });
    let run = start(engine, script).with_signal(POKE, &1).await?;
    run.result().await?;
    assert_eq!(marks(&run).await, "a b");
    Ok(())
}

async fn a_cancellation_stays_one_within_other_error_types(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        hours(ctx, 1).await.map_err(|error| anyhow::Error::new(Failure::from(error)).context("waiting"))?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: ");
    Ok(())
}

async fn a_continuation_that_ignores_a_cancellation_is_logged(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx, round| if round == 0 {
        _ = hours(ctx, 1).await;
        ctx.continue_as_new(SCRIPT, &1).await?;
    });
    let run = start(engine, script).await?;
    run.cancel("").await?;
    run.result().await?;
    assert_eq!(logged(&run, "has got a cancellation"), 1);
    Ok(())
}

async fn a_cancellation_ends_code_that_waits_for_no_operation(engine: &TestEngine) -> Result<()> {
    assert_eq!(cancelled(engine, script!(|_| pending::<()>().await)).await, "WorkflowCancelled: ");
    let script = script!(|ctx| ctx.race([ctx.spawn(pending()), ctx.spawn(hours(ctx, 1))]).await.is_ok());
    assert_eq!(result_of(engine, script).await?, true);
    let script = script!(|ctx| {
        let outcome = select! { biased; error = ctx.cancelled() => Err(error), () = pending() => Ok(()) };
        outcome.and(mark(ctx, "undo").await)?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: undo");
    Ok(())
}

async fn a_task_that_waits_for_the_lock_of_another_can_still_clean_up(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let mutex = tokio::sync::Mutex::new(());
        ctx.map(0..2, 2, async move |_| (mutex.lock().await, tidy(ctx).await).1).await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: a b a b");
    Ok(())
}

async fn only_the_close_policy_applies_to_an_abandoned_child(engine: &TestEngine) -> Result<()> {
    deploy("orphan", script!(|ctx| hours(ctx, 5).await?));
    let script = script!(|ctx| {
        let [_held, dropped] = ["orphan", "orphan+2"]
            .map(|id| ctx.child(SCRIPT, id, &0).close_policy(ClosePolicy::Abandon).start());
        drop(dropped);
        hours(ctx, 1).await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: ");
    for id in ["orphan", "orphan+2"] {
        assert_eq!(engine.get(SCRIPT, id).result().await?, Value::Null);
    }
    Ok(())
}

async fn an_earlier_cancellation_of_a_task_does_not_use_up_that_of_the_run(
    engine: &TestEngine,
) -> Result<()> {
    let script = script!(|ctx| {
        let task = ctx.spawn(hours(ctx, 1));
        task.cancel();
        ctx.shield(move || hours(ctx, 1)).await?;
        _ = task.await;
        mark(ctx, "ship").await?
    });
    assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: ");
    Ok(())
}

async fn a_branch_that_has_missed_the_cancellation_gets_it_and_can_clean_up(
    engine: &TestEngine,
) -> Result<()> {
    async fn item(ctx: Ctx, index: u32) -> Result<()> {
        if index == 0 { hours(ctx, 2).await } else { mark(ctx, "ship").await.and(mark(ctx, "undo").await) }
    }
    let scripts: [Script; 3] = [
        script!(|ctx| join!(ctx.shield(move || hours(ctx, 1)).then(|_| item(ctx, 1)), item(ctx, 0)).0?),
        script!(|ctx| {
            let items = stream::iter([0, 0, 1]).map(|index| item(ctx, index)).buffer_unordered(2);
            Result::<()>::from_iter(items.collect::<Vec<_>>().await)?
        }),
        script!(|ctx| {
            let mutex = tokio::sync::Mutex::new(());
            let locked = async |index| (mutex.lock().await, item(ctx, index).await).1;
            join!(locked(0), locked(1)).1?
        }),
    ];
    for script in scripts {
        assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: undo");
    }
    Ok(())
}

async fn a_cancelled_batch_begins_no_item_in_any_combinator(engine: &TestEngine) -> Result<()> {
    for combinator in 0..7 {
        let script = script!(|ctx| {
            let permits = &tokio::sync::Semaphore::new(2);
            let item = async |_| {
                let _permit = permits.acquire().await?;
                hours(ctx, 1).await?;
                mark(ctx, "ship").await
            };
            let outcomes: Vec<_> = match combinator {
                0 => stream::iter(0..100).map(item).buffer_unordered(2).collect().await,
                1 => stream::iter(0..9).map(item).buffered(3).collect().await,
                2 => stream::iter(0..9).map(|_| hours(ctx, 1)).buffered(1).collect().await,
                3 => FuturesUnordered::from_iter((0..9).map(item)).collect().await,
                4 => join_all((0..9).map(item)).await,
                5 => join_all((0..40).map(item)).await, // From 31 futures on, each has its own waker.
                _ => <[_; 5]>::from(join!(item(0), item(1), item(2), item(3), item(4))).into(),
            };
            assert!(outcomes.iter().all(|outcome| outcome.as_ref().is_err_and(|error| error.is_cancelled())));
            mark(ctx, "undo").await.and(Result::<()>::from_iter(outcomes))?
        });
        assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: undo", "combinator {combinator}");
    }
    Ok(())
}

/// Charges in a batch, and refunds in a second batch whose members look like further items.
fn refunds_in_a_batch(is_shielded: bool) -> Script {
    script!(|ctx| {
        let book = move |name| mark(ctx, name);
        let charge = async |_| book("charge").await.and(hours(ctx, 1).await);
        let outcomes: Vec<_> = stream::iter(0..2).map(charge).buffer_unordered(2).collect().await;
        let refund = move || stream::iter(["refund"; 2]).map(book).buffer_unordered(2).count().map(Ok);
        if is_shielded {
            ctx.shield(refund).await?
        } else {
            refund().await?
        };
        Result::<()>::from_iter(outcomes)?
    })
}

async fn cancel_after_charges(client: &Client, script: Script) -> Result<Run<Value>> {
    let run = start(client, script).await?;
    eventually(async || marks(&run).await == "charge charge").await;
    run.cancel("").await?;
    Ok(run)
}

#[tokio::test]
async fn refused_cleanup_is_logged_once_for_each_workflow() -> Result<()> {
    let engine = Engine::open(config()).await?;
    let mut lines = Vec::new();
    for _ in 0..2 {
        let run = cancel_after_charges(&engine, refunds_in_a_batch(false)).await?;
        assert_is(run.result().await, &[kind::WORKFLOW_CANCELLED]);
        lines.extend(log_lines(|line| line.starts_with(&format!("{}/", run.id()))));
    }
    engine.close().await?;

    assert_eq!(lines.len(), 1, "{lines:?}");
    assert_has(
        &lines[0],
        &["the step \"refund\" of tests/", "ctx.shield", "ctx.map", "[refused-after-cancel]"],
    );
    Ok(())
}

#[tokio::test]
async fn as_an_error_refused_cleanup_holds_its_run_until_it_has_a_shield() -> Result<()> {
    let engine = Engine::open(config().diagnostic("refused-after-cancel", Action::Error)).await?;
    let run = cancel_after_charges(&engine, refunds_in_a_batch(false)).await?;
    assert_has(held_text(&run).await, &["refund", "refused-after-cancel"]);

    deploy(run.id(), refunds_in_a_batch(true));
    run.retry().await?;

    assert_is(run.result().await, &[kind::WORKFLOW_CANCELLED]);
    assert_eq!(marks(&run).await, "charge charge refund refund");
    Ok(engine.close().await?)
}

async fn further_items_of_a_cancelled_batch_give_no_warning(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let permits = &tokio::sync::Semaphore::new(2);
        let item = async |index| (permits.acquire().await, ctx.sleep(&format!("item {index}"), HOUR).await).1;
        let outcomes = match ctx.info().id.ends_with("+join") {
            true => join_all((0..9).map(item)).await,
            false => stream::iter(0..9).map(item).buffer_unordered(2).collect().await,
        };
        Result::<()>::from_iter(outcomes)?
    });
    deploy("items", script);
    for id in ["items+stream", "items+join"] {
        let run = engine.start(SCRIPT, id, &0).await?;
        run.cancel("").await?;
        assert_is(run.result().await, &[kind::WORKFLOW_CANCELLED]);
        assert_eq!(logged(&run, ""), 0, "{id}");
    }
    Ok(())
}

async fn branches_that_know_of_the_cancellation_can_clean_up(engine: &TestEngine) -> Result<()> {
    let shielded = |ctx: Ctx| ctx.shield(move || hours(ctx, 1));
    let scripts: [Script; 7] = [
        script!(
            |ctx| select! { a = hours(ctx, 1) => a, b = hours(ctx, 2) => b }.and(mark(ctx, "undo").await)?
        ),
        script!(|ctx| join!(hours(ctx, 1), hours(ctx, 2)).0.and(mark(ctx, "undo").await)?),
        script!(|ctx| try_join_all((1..33).map(|count| hours(ctx, count)))
            .await
            .and(mark(ctx, "undo").await)?),
        script!(|ctx| shielded(ctx).await.and(mark(ctx, "ship").await).and(mark(ctx, "undo").await)?),
        script!(|ctx| join!(shielded(ctx), hours(ctx, 2))
            .1
            .and(ctx.shield(move || mark(ctx, "undo")).await)?),
        script!(|ctx| {
            let branch =
                async { shielded(ctx).await.and(ctx.take_cancellation()).and(mark(ctx, "undo").await) };
            join!(branch, hours(ctx, 2)).0?
        }),
        script!(|ctx| {
            let undo = mark(ctx, "undo");
            let member = async { hours(ctx, 1).await.and(undo.await) };
            stream::iter([member]).buffer_unordered(2).next().await.transpose()?
        }),
    ];
    for script in scripts {
        assert_eq!(cancelled(engine, script).await, "WorkflowCancelled: undo");
    }
    Ok(())
}

async fn a_loser_that_has_only_waited_ends_at_once(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let unrelated = ctx.shield(move || hours(ctx, 9)).start();
        ctx.race([ctx.spawn(pending()), ctx.spawn(hours(ctx, 1))]).await?;
        unrelated.is_finished()
    });
    assert_eq!(result_of(engine, script).await?, false);
    Ok(())
}

async fn a_cancelled_workflow_gets_its_lock_after_the_steps_of_a_handler(engine: &TestEngine) -> Result<()> {
    engine.stub("slow", async |step, ()| testing::sleep(&step, HOUR).await);
    let script = script!(|ctx| {
        let mutex = Rc::new(tokio::sync::Mutex::new(()));
        let shared = mutex.clone();
        ctx.on_signal(POKE, async move |_| {
            (shared.lock().await, mark(ctx, "slow").await, mark(ctx, "slow").await).2
        });
        ctx.condition(|| !ctx.handlers_done()).await?;
        let _guard = mutex.lock().await;
        tidy(ctx).await?
    });
    let run = start(engine, script).with_signal(POKE, &1).await?;
    run.cancel("").await?;
    assert_is(run.result().await, &[kind::WORKFLOW_CANCELLED]);
    assert_eq!(marks(&run).await, "slow slow a b");
    Ok(())
}
