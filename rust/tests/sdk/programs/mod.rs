//! Ordinary, correct programs. Each must run across crashes, with default settings, without a hold and
//! without a warning. Below each program is the function that drives it and checks its result.

mod cleanup;
mod harness;
mod messages;
mod parallel;
mod runs;
mod services;
mod steps;

use crate::support::*;
use crate::test_engine::panic_of;

macro_rules! programs {
    ($($module:ident: $($check:ident),+;)+) => {
        [$($((stringify!($check), (|engine| $module::$check(engine).boxed_local()) as Case)),+),+]
    };
}

fn config() -> Config {
    let modules = [cleanup::define, messages::define, parallel::define, runs::define, steps::define];
    modules.into_iter().fold(crate::support::config(), |config, define| define(config))
}

#[tokio::test]
async fn correct_programs_meet_no_hold_and_no_warning() {
    let programs = programs! {
        steps: sequence, retries, typed_errors, polling, closures_in_a_loop, sorted_map, heartbeats, step_timeout,
            completion, remote_step, drawn_values, versions_and_patches;
        parallel: fan_out, sliding_window, all_settled, early_return, pick_first, select_with_a_timer,
            race_with_a_timer, rate_limit;
        cleanup: saga, cancellation_with_cleanup, cancellation_as_an_outcome, cancelled_batch, background_task,
            cancelled_actor;
        messages: approval_with_a_timeout, a_newer_sender, signal_or_timer, signal_with_start,
            handlers_and_a_query, updates, updatable_timer, lock, progress, stream_from_a_step;
        runs: children, signal_to_a_child, abandoned_child, continue_as_new, entity, schedule, queue, debounce;
    };
    assert!(programs.len() >= 30);
    if harness::is_alone() {
        harness::run_each(config(), &programs).await;
    }
}

mod wrong {
    use super::*;

    pub async fn lost_task(engine: &TestEngine) -> Result<()> {
        let script = script!(|ctx| {
            ctx.spawn(mark(ctx, "a")).detach();
            ctx.spawn(async { Ok(()) }).await?
        });
        start(engine, script).await?;
        engine.crash().await;
        Ok(())
    }

    pub async fn ignored_cancellation(engine: &TestEngine) -> Result<()> {
        let script = script!(|ctx, round| if round == 0 {
            _ = hours(ctx, 1).await;
            ctx.continue_as_new(SCRIPT, &1).await?;
        });
        let run = start(engine, script).await?;
        engine.crash().await;
        run.cancel("").await?;
        Ok(run.result().await.map(drop)?)
    }
}

#[tokio::test]
async fn the_harness_fails_for_a_hold_and_for_a_warning() {
    if harness::is_alone() {
        let held = panic_of(harness::run_each(config(), &programs! { wrong: lost_task; })).await;
        assert_has(held, &["is held", "unfinished-tasks"]);
        let warned = panic_of(harness::run_each(config(), &programs! { wrong: ignored_cancellation; })).await;
        assert_has(warned, &["has warnings", "ignored-cancellation"]);
    }
}
