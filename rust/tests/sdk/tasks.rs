//! The order of tasks, the combinators of other crates, drops and evictions.

use crate::support::*;
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};

lenient_cases!(what_the_code_forgets_is_logged);
cases!(
    a_future_that_is_never_polled_has_no_effect,
    operations_begin_in_the_same_order_in_every_replay,
    a_ready_channel_starves_no_branch,
    a_map_keeps_its_limit_and_the_order_of_its_items,
    select_takes_the_earliest_outcome_in_every_replay,
    combinators_with_their_own_wakers_work,
    a_condition_and_a_mutex_each_admit_one_branch,
    an_eviction_performs_no_step_and_logs_nothing,
    a_drop_cancels_a_child_unless_that_outlives_its_parent,
    dropping_a_task_spares_the_children_that_a_drop_spares,
    a_watch_wakes_tasks_in_their_order,
    the_oldest_outcome_is_ready_before_a_later_branch,
    a_shared_future_outlives_one_of_its_readers,
    a_loop_may_repeat_a_call_with_another_closure
);

async fn a_map_keeps_its_limit_and_the_order_of_its_items(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let running = Cell::new(0);
        let work = ctx.map([5, 1, 3, 2], 2, async move |count| {
            let others = running.replace(running.get() + 1);
            hours(ctx, count).await?;
            running.update(|all| all - 1);
            Ok((count, others))
        });
        (work.await?, ctx.map([(); 0], 0, async |()| Ok(())).await?)
    });
    assert_eq!(result_of(engine, script).await?, json!([[[5, 0], [1, 1], [3, 1], [2, 1]], []]));
    Ok(())
}

async fn select_takes_the_earliest_outcome_in_every_replay(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let [mut late, mut early, mut middle] = [3, 1, 2].map(|count| hours(ctx, count).fuse());
        hours(ctx, 4).await?;
        for _ in 0..3 {
            let name =
                select! { _ = &mut late => "late", _ = &mut early => "early", _ = &mut middle => "middle" };
            mark(ctx, name).await?;
        }
        select! { _ = ctx.condition(|| true) => "older", _ = ctx.condition(|| true) => "newer" }
    });
    let run = start(engine, script).await?;
    assert_eq!(run.result().await?, "older");
    assert_eq!(marks(&run).await, "early middle late");
    Ok(())
}

async fn combinators_with_their_own_wakers_work(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let turn = &Cell::new(0);
        // From 31 futures on, `try_join_all` polls only those that were woken.
        let all = try_join_all((0..32).rev().map(async |number| {
            ctx.condition(|| turn.get() == number).await?;
            ctx.step("next", echo, &(number + 1)).await.map(|next| turn.set(next))
        }));
        let timers = stream::iter([4, 1, 2]).map(async |count| hours(ctx, count).await.map(|()| count));
        (all.await?.len(), timers.buffer_unordered(2).try_collect::<Vec<_>>().await?)
    });
    assert_eq!(result_of(engine, script).await?, json!([32, [1, 2, 4]]));
    Ok(())
}

async fn a_condition_and_a_mutex_each_admit_one_branch(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let (is_busy, mutex) = (Cell::new(false), tokio::sync::Mutex::new(()));
        let enter = async || {
            let is_free = ctx.condition(|| !is_busy.get()).timeout(HOUR).await?;
            is_busy.set(true);
            Ok::<_, Error>(is_free)
        };
        let work = ctx.map(["a", "b"], 2, async move |name| {
            let _guard = mutex.lock().await;
            mark(ctx, name).await.and(mark(ctx, name).await)
        });
        work.await?;
        tokio::try_join!(biased; enter(), enter())?
    });
    let run = start(engine, script).await?;
    assert_eq!(run.result().await?, json!([true, false]));
    assert_eq!(marks(&run).await, "a a b b");
    Ok(())
}

async fn what_the_code_forgets_is_logged(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        drop(mark(ctx, "dropped").start());
        mark(ctx, "detached").detach();
        fail_with(ctx, sold_out).detach();
        ctx.spawn(hours(ctx, 9)).detach();
        hours(ctx, 1).await?;
    });
    let run = start(engine, script).await?;
    run.result().await?;
    assert_eq!((&*marks(&run).await, engine.calls::<()>("dropped").await.len()), ("detached", 0));
    assert_eq!(["never awaited", "sold out", "ends before its task"].map(|text| logged(&run, text)), [1; 3]);
    Ok(())
}

async fn an_eviction_performs_no_step_and_logs_nothing(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let _undo = OnDrop(|| {
            ctx.log(Level::Info, "leaving");
            ctx.shield(move || mark(ctx, "undo")).detach();
        });
        ctx.log(Level::Info, "waiting");
        hours(ctx, 1).await?;
    });
    let run = start(engine, script).await?;
    engine.crash().await;
    engine.skip(HOUR / 2).await;
    assert_eq!(engine.calls::<()>("undo").await.len(), 0);
    run.result().await?;
    assert_eq!(
        [engine.calls::<()>("undo").await.len(), logged(&run, "waiting"), logged(&run, "leaving")],
        [1; 3]
    );
    Ok(())
}

async fn a_drop_cancels_a_child_unless_that_outlives_its_parent(engine: &TestEngine) -> Result<()> {
    deploy("child", script!(|ctx| hours(ctx, 5).await.map(|()| "done")?));
    let script = script!(|ctx, round| {
        if round == 0 {
            let kept = ctx.child(SCRIPT, "child+kept", &0);
            ctx.child(SCRIPT, "child+abandoned", &0).close_policy(ClosePolicy::Abandon).started().await?;
            select! { _ = ctx.child(SCRIPT, "child+loser", &0) => {}, _ = hours(ctx, 1) => {} }
            kept.started().await?;
            return ctx.continue_as_new(SCRIPT, &1).await;
        }
        ctx.existing_child(SCRIPT, "child+kept").await?
    });
    assert_eq!(result_of(engine, script).await?, "done");
    assert_eq!(engine.get(SCRIPT, "child+abandoned").result().await?, "done");
    assert_is(engine.get(SCRIPT, "child+loser").result().await, &[kind::WORKFLOW_CANCELLED]);
    Ok(())
}

async fn dropping_a_task_spares_the_children_that_a_drop_spares(engine: &TestEngine) -> Result<()> {
    deploy("monitored", script!(|ctx| hours(ctx, 5).await.map(|()| "done")?));
    let script = script!(|ctx, round| {
        if round == 1 {
            return ctx.existing_child(SCRIPT, "monitored+kept").await;
        }
        let _kept = ctx.spawn(ctx.child(SCRIPT, "monitored+kept", &0));
        let abandoned = ctx.spawn(ctx.child(SCRIPT, "monitored", &0).close_policy(ClosePolicy::Abandon));
        hours(ctx, 1).await?;
        drop(abandoned);
        ctx.continue_as_new(SCRIPT, &1).await?
    });
    let run = start(engine, script).await?;
    assert_eq!([run.result().await?, engine.get(SCRIPT, "monitored").result().await?], ["done"; 2]);
    assert_eq!(logged(&run, ""), 0);
    Ok(())
}

async fn a_watch_wakes_tasks_in_their_order(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let ((sender, receiver), count) = (tokio::sync::watch::channel(()), Cell::new(0));
        let places = ctx
            .map(vec![receiver; 6], 6, async move |mut receiver| {
                receiver.changed().await?;
                Ok(count.replace(count.get() + 1))
            })
            .start();
        hours(ctx, 1).await?;
        sender.send(())?;
        places.await?
    });
    assert_eq!(result_of(engine, script).await?, json!([0, 1, 2, 3, 4, 5]));
    Ok(())
}

async fn the_oldest_outcome_is_ready_before_a_later_branch(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let deadline = hours(ctx, 1);
        hours(ctx, 2).await?;
        select! { biased; _ = deadline => "deadline", () = async {} => "work" }
    });
    assert_eq!(result_of(engine, script).await?, "deadline");
    Ok(())
}

async fn a_shared_future_outlives_one_of_its_readers(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let shared = hours(ctx, 2).shared();
        let (first, second) = (ctx.spawn(shared.clone()), ctx.spawn(shared));
        hours(ctx, 1).await?;
        drop(second);
        first.await.is_ok()
    });
    assert_eq!(result_of(engine, script).await?, true);
    Ok(())
}

async fn a_loop_may_repeat_a_call_with_another_closure(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let pay = move |to| ctx.step("pay", move |step, _| echo(step, to), &100);
        (pay(1).await?, pay(2).await?, pay(3).await?, ctx.map([4, 5], 1, pay).await?)
    });
    assert_eq!(result_of(engine, script).await?, json!([1, 2, 3, [4, 5]]));
    Ok(())
}

async fn a_future_that_is_never_polled_has_no_effect(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        select! {
            _ = mark(ctx, "step"), if false => 0,
            _ = ctx.shield(move || mark(ctx, "shield")), if false => 0,
            _ = ctx.map(["map"], 1, move |name| mark(ctx, name)), if false => 0,
            _ = ctx.child(SCRIPT, "never", &0).close_policy(ClosePolicy::Abandon), if false => 0,
            _ = ctx.cancel_run("never", ""), if false => 0,
            _ = ctx.wait_for(POKE), if false => 0,
            got = ctx.wait_for(POKE) => got?,
        }
    });
    let run = start(engine, script).await?;
    run.signal(POKE, &7).await?;
    assert_eq!(run.result().await?, 7);
    assert_eq!(Vec::from_iter(run.journal().await?.into_iter().map(|one| one.name)), ["poke"]);
    assert_eq!(logged(&run, ""), 0);
    Ok(())
}

async fn operations_begin_in_the_same_order_in_every_replay(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let [mut a, mut b, mut d, e, f] = ["a", "b", "d", "e", "f"].map(|name| mark(ctx, name));
        let [first, second, third] = [1; 3].map(|count| hours(ctx, count));
        select! { _ = &mut b => a.await?, _ = &mut a => b.await? }
        hours(ctx, 2).await?;
        // Chance decides whether this polls the steps before it finds the finished timer.
        select! { _ = &mut d => {}, _ = mark(ctx, "loser") => {}, _ = first => {} }
        mark(ctx, "c").await.and(d.await)?;
        join!(e, second).0?;
        stream::iter([f.boxed_local(), third.boxed_local()]).buffer_unordered(2).count().await
    });
    let run = start(engine, script).await?;
    assert_eq!(run.result().await?, 2);
    assert_eq!(marks(&run).await, "a b c d e f");
    Ok(())
}

async fn a_ready_channel_starves_no_branch(engine: &TestEngine) -> Result<()> {
    /// Counts the jobs of two hours before an abort, while the run has an older outcome that it never takes.
    macro_rules! jobs {
        (|$ctx:ident| $setup:stmt, $abort:expr, $work:expr) => {
            script!(|$ctx| {
                let (_audit, mut done) = (mark($ctx, "audit").start(), 0);
                $setup
                while done < 5 && select! { biased; _ = $abort => false, _ = $work => true } {
                    hours($ctx, 2).await?;
                    done += 1;
                }
                done
            })
        };
    }
    let cases: [(Script, u32); 4] = [
        (jobs!(|ctx| let mut abort = ctx.wait_for(POKE), &mut abort, async {}), 1),
        (jobs!(|ctx| {}, ctx.wait_for(POKE), async {}), 1),
        (jobs!(|ctx| {}, ctx.wait_for(POKE), ctx.condition(|| true)), 1),
        (jobs!(|ctx| let mut deadline = hours(ctx, 1), &mut deadline, async {}), 2),
    ];
    for (script, done) in cases {
        let run = start(engine, script).await?;
        engine.skip(HOUR).await;
        run.signal(POKE, &1).await?;
        assert_eq!(run.result().await?, done);
    }
    Ok(())
}
