//! Warnings have codes, and the host decides what they do.

use crate::support::*;
use crate::test_engine::panic_of;

cases!(a_loser_that_has_failed_gives_no_warning);
lenient_cases!(each_warning_reaches_the_logger_with_its_code);

fn leaves_a_task() -> Script {
    script!(|ctx| {
        mark(ctx, "a").await?;
        ctx.spawn(mark(ctx, "b")).detach();
        ctx.spawn(async { Ok(()) }).await? // The run ends in the turn in which that task has called its step.
    })
}

async fn each_warning_reaches_the_logger_with_its_code(engine: &TestEngine) -> Result<()> {
    let mistakes: [(&str, Script); 8] = [
        ("cancelled-tasks", script!(|ctx| (ctx.spawn(hours(ctx, 9)).detach(), mark(ctx, "a").await?).1)),
        ("unfinished-tasks", leaves_a_task()),
        (
            "abandoned-steps",
            script!(|ctx| {
                let slow = |step: Step, ()| async move { testing::sleep(&step, 2 * HOUR).await };
                ctx.step("slow", slow, &()).start().detach();
                hours(ctx, 1).await?
            }),
        ),
        ("unawaited-operation", script!(|ctx| drop(mark(ctx, "a").start()))),
        ("unawaited-failure", script!(|ctx| (fail_with(ctx, sold_out).start(), hours(ctx, 1).await?).1)),
        (
            "unawaited-failure", // The loser's cleanup fails.
            script!(|ctx| {
                let loser = ctx.spawn(async move { hours(ctx, 2).await.or(sold_out()) });
                ctx.race([loser, ctx.spawn(hours(ctx, 1))]).await?
            }),
        ),
        (
            "unreadable-signal",
            script!(|ctx| ctx.wait_for(Signal::<String>::new("poke")).timeout(HOUR).await?),
        ),
        (
            "handlers-at-continue",
            script!(|ctx, round| if round == 0 {
                ctx.on_signal(POKE, move |_| hours(ctx, 9));
                hours(ctx, 1).await?;
                ctx.continue_as_new(SCRIPT, &1).await?;
            }),
        ),
    ];
    for (code, mistake) in mistakes {
        let run = start(engine, mistake).with_signal(POKE, &1).await?;
        run.result().await?;
        assert_eq!(logged(&run, &format!("[{code}] code={code}")), 1, "{code}");
    }
    Ok(())
}

async fn a_loser_that_has_failed_gives_no_warning(engine: &TestEngine) -> Result<()> {
    let script = script!(|ctx| {
        let late = move || ctx.spawn(async move { hours(ctx, 2).await.and(sold_out::<()>()) });
        let (deadline, work, tasks) = (hours(ctx, 1), late(), [ctx.spawn(hours(ctx, 1)), late()]);
        hours(ctx, 3).await?;
        ctx.race(tasks).await?;
        select! { biased; _ = deadline => "deadline", _ = work => "work" }
    });
    let run = start(engine, script).await?;
    assert_eq!((run.result().await?, logged(&run, "")), (json!("deadline"), 0));
    Ok(())
}

#[tokio::test]
async fn strict_holds_a_run_until_its_code_is_relaxed() -> Result<()> {
    let dir = TempDir::new();
    let strict = || config().dir(&dir.0);
    let engine = Engine::open(strict()).await?;
    let run = start(&engine, leaves_a_task()).await?;
    assert_has(held_text(&run).await, &["unfinished-tasks"]);
    engine.close().await?;

    let before = logged(&run, "");
    let relaxed =
        strict().diagnostic("unfinished-tasks", Action::Ignore).diagnostic("slow-turn", Action::Warn);
    let engine = Engine::open(relaxed).await?;
    engine.get(SCRIPT, run.id()).result().await?;
    engine.close().await?;
    assert_eq!(logged(&run, ""), before);
    Ok(())
}

#[tokio::test]
async fn a_redirected_standard_error_and_the_logger_both_get_a_warning() -> Result<()> {
    let (dir, mut command) = (TempDir::new(), fusee(&[]));
    command.stderr(std::fs::File::create(dir.path("log"))?);
    let engine = Engine::open(config().strict(false).command(command)).await?;
    let run = start(&engine, leaves_a_task()).await?;
    run.result().await?;
    engine.close().await?;

    assert_eq!(std::fs::read_to_string(dir.path("log"))?.matches("[unfinished-tasks]").count(), 1);
    assert_eq!(logged(&run, "[unfinished-tasks]"), 1);
    Ok(())
}

#[tokio::test]
async fn the_host_reports_a_blocked_program() -> Result<()> {
    static MAY_END: std::sync::Once = std::sync::Once::new();
    let (dir, mut command) = (TempDir::new(), fusee(&[]));
    command.stderr(std::fs::File::create(dir.path("log"))?);
    let engine = Engine::open(config().command(command).setting("blocked_after", "50ms")).await?;
    let run = start(&engine, script!(|ctx| ctx.wait_for(POKE).await.map(|_| MAY_END.wait())?)).await?;
    tokio::spawn(run.signal(POKE, &1).into_future());
    let log = || std::fs::read_to_string(dir.path("log")).unwrap();
    eventually(async || log().contains("[blocked-program]")).await;
    MAY_END.call_once(|| {});
    run.result().await?;
    Ok(())
}

#[tokio::test]
async fn a_step_that_outlives_its_engine_is_reported() -> Result<()> {
    static BEGUN: tokio::sync::Notify = tokio::sync::Notify::const_new();
    static MAY_END: std::sync::Once = std::sync::Once::new();
    let hang = async |step: Step, ()| {
        step.spawn_blocking(|_| {
            BEGUN.notify_one();
            MAY_END.wait();
            Ok(())
        })
        .await
    };
    let engine = Engine::open(config().setting("drain", "1ms")).await?;
    let run = start(&engine, script!(|ctx| ctx.step("hang", hang, &()).await?)).await?;
    BEGUN.notified().await;
    let closed = engine.close().await;
    MAY_END.call_once(|| {});
    assert_eq!(logged(&run, "[step-outlives-engine]"), 1);
    Ok(closed?)
}

/// It runs itself in another process, because the level of the log is global.
#[tokio::test]
async fn standard_error_gets_a_warning_once_if_no_logger_takes_it() -> Result<()> {
    if let Ok(level) = std::env::var("CHILD_LEVEL") {
        let config = config().strict(false).command(fusee(&[]));
        log::set_max_level(level.parse().unwrap());
        let engine = Engine::open(config).await?;
        result_of(&engine, leaves_a_task()).await?;
        return Ok(engine.close().await?);
    }
    for level in ["off", "error", "warn"] {
        let mut child = Command::new(std::env::current_exe()?);
        let output = child.args(["gets_a_warning_once", "--nocapture"]).env("CHILD_LEVEL", level).output()?;
        assert_eq!(String::from_utf8(output.stderr)?.matches("[unfinished-tasks]").count(), 1, "{level}");
    }
    Ok(())
}

#[tokio::test]
async fn the_setting_silences_an_unused_stub() {
    testing::run(config().diagnostic("unused-stub", Action::Ignore), async |engine| {
        engine.stub("spare", echo::<u8>);
        Ok(())
    })
    .await;
    assert_eq!(log_lines(|line| line.contains("\"spare\" [unused-stub]")).len(), 0);
}

#[tokio::test]
async fn the_test_engine_takes_actions_and_reports_an_unused_stub() {
    let test = testing::run(config().diagnostic("unfinished-tasks", Action::Error), async |engine| {
        engine.stub("misspelt", echo::<u8>);
        assert_has(held_text(&start(engine, leaves_a_task()).await?).await, &["unfinished-tasks"]);
        Ok(())
    });
    assert_has(panic_of(test).await, &["is held (diagnostic:unfinished-tasks)"]);
    assert_eq!(log_lines(|line| line.contains("\"misspelt\" [unused-stub] code=unused-stub")).len(), 1);
}

#[tokio::test]
async fn a_replay_test_reports_a_likely_rename() -> Result<()> {
    #[derive(Debug, Default, Serialize, Deserialize)]
    struct Price {
        #[serde(alias = "pennies")]
        cents: Option<f64>,
        note: Option<String>,
    }
    #[derive(Debug, Serialize, Deserialize)]
    enum Entry {
        #[serde(alias = "Pay")]
        Payment(Price),
    }
    let dir = TempDir::new();
    let (data, export) = (dir.path("data"), dir.path("export"));
    let engine = Engine::open(config().dir(&data)).await?;
    let mut runs = Vec::new();
    for (stored, is_renamed) in [
        (json!({"Payment": {"amount": 5, "note": "a"}}), true),
        (json!({"Payment": {"amount": 5, "note": "a", "removed": null}}), true),
        (json!({"Pay": {"amount": 5}}), true),
        (json!({"Pay": {"pennies": 5}}), false),
        (json!({"Payment": {"cents": 5}}), false),
        (json!({"Payment": {"pennies": 5.0, "note": "a", "removed": 1}}), false),
    ] {
        let (id, stored) = (new_id(), &*Box::leak(Box::new(stored)));
        deploy(
            &id,
            script!(|ctx| drop(ctx.step("quote", move |step, ()| echo(step, json!([stored])), &()).await?)),
        );
        let run = engine.start(SCRIPT, &id, &0).await?;
        run.result().await?;
        deploy(
            &id,
            script!(|ctx| drop(ctx.step("quote", |step, ()| echo(step, Vec::<Entry>::new()), &()).await?)),
        );
        runs.push((run, is_renamed));
    }
    engine.close().await?;
    succeed(fusee(&["export", &export, "--dir", &data]));

    testing::replay(config().strict(false), &export).await;
    assert!(
        !log_lines(|line| line.contains("alias = \"amount\"") && line.ends_with("code=likely-rename"))
            .is_empty()
    );
    let problems = panic_of(testing::replay(config(), &export)).await;
    for (run, is_renamed) in runs {
        assert_eq!(problems.contains(&format!("run {}/", run.id())), is_renamed, "{problems}");
    }
    Ok(())
}
