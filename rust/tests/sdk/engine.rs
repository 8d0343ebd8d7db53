//! The life of an engine and its host.

use crate::support::*;
use futures_util::future::try_join_all;
use std::os::unix::process::ExitStatusExt;

#[tokio::test(flavor = "multi_thread")]
async fn evicted_runs_and_a_closed_engine_leave_nothing_behind() -> Result<()> {
    const CHAIN: Workflow<i64, i64> = Workflow::new("chain");
    const LARGE: Workflow<String, String> = Workflow::new("large");
    let witness = Arc::new(());
    let weak = Arc::downgrade(&witness);
    let chain = CHAIN.define(async move |ctx: Ctx<Arc<()>>, mut number| {
        for _ in 0..3 {
            number = ctx.step("add", async |_, number| Ok(number + 1), &number).await?;
        }
        let (in_task, in_handler) = (weak.upgrade(), weak.upgrade());
        let task = ctx.spawn(ctx.condition(move || in_task.is_none()));
        ctx.on_query(Query::new("cycle"), move |()| Ok(task.is_finished() && in_handler.is_some()));
        Ok(number + ctx.wait_for(POKE).await?)
    });
    let large = LARGE.define(async |ctx, text| ctx.step("echo", async |_, text| Ok(text), &text).await);
    let config = Config::with_state(witness.clone()).dir(":memory:").loaded_max(5).strict(false);
    let engine = Engine::open(config.workflow(chain).workflow(large)).await?;
    let runs =
        try_join_all((0..50).map(|number| engine.start(CHAIN, &new_id(), &number).into_future())).await?;
    eventually(async || runs[49].journal().await.unwrap().len() == 4 && Arc::strong_count(&witness) <= 12)
        .await;
    for (run, number) in runs.into_iter().zip(0..) {
        run.signal(POKE, &1).await?;
        assert_eq!(run.result().await?, number + 4);
    }

    let text = "x".repeat(200_000); // These fill both pipes.
    let echoes =
        try_join_all((0..4).map(async |_| engine.start(LARGE, &new_id(), &text).await?.result().await));
    assert!(echoes.await? == [&*text; 4]);
    engine.close().await?;
    assert_is(engine.count("").await, &[kind::ENGINE_STOPPED]);
    drop(engine);
    eventually(async || Arc::strong_count(&witness) == 1).await;
    Ok(())
}

#[tokio::test]
async fn steps_survive_a_close_and_the_death_of_the_host() -> Result<()> {
    static RUNNING: AtomicU32 = AtomicU32::new(0);
    static LIFE: AtomicU32 = AtomicU32::new(1);
    static CLOSING: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(0);
    static POOL: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(0);
    static FIRST: std::sync::OnceLock<Client> = std::sync::OnceLock::new();
    async fn work(step: Step, name: String) -> Result<String> {
        RUNNING.fetch_add(1, SeqCst);
        let (life, _guard) = (LIFE.load(SeqCst), OnDrop(|| _ = RUNNING.fetch_sub(1, SeqCst)));
        match (&*name, life) {
            ("drains", 1) => _ = CLOSING.acquire().await,
            ("breaks", 1) => _ = POOL.acquire().await?,
            ("intercepts", 1) => _ = step.intercept_stop().await,
            ("calls", 1) => while FIRST.get().unwrap().count("").await.is_ok() {},
            ("resumes", 1) => {
                while step.leave_if_closing().is_ok() {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                CLOSING.close();
                step.heartbeat(&10)?;
            }
            (_, 3) => {}
            _ => pending().await,
        }
        Ok(format!("{name}{}", life + step.last_heartbeat()?.unwrap_or(0)))
    }
    let dir = TempDir::new();
    let open = || Engine::open(config().dir(&dir.0).setting("drain", "2s"));
    let engine = open().await?;
    FIRST.set(engine.client()).unwrap();
    let names = ["drains", "breaks", "intercepts", "calls", "resumes", "stops"];
    let script =
        script!(|ctx| try_join_all(names.map(|name| ctx.step(name, work, &name.into()))).await?.join(" "));
    let run = start(&engine, script).await?;
    eventually(async || RUNNING.load(SeqCst) == 6).await;
    POOL.close();
    tokio::task::yield_now().await; // The error precedes the close, as that of a child process at Ctrl-C does.
    engine.close().await?;
    assert_eq!(RUNNING.load(SeqCst), 0);

    LIFE.store(2, SeqCst);
    let engine = open().await?;
    eventually(async || RUNNING.load(SeqCst) == 5).await;
    succeed(shell(&format!("kill -KILL {}", engine.host_pid())));
    assert_is(engine.get(SCRIPT, run.id()).result().await, &[kind::ENGINE_STOPPED]);
    assert_is(engine.ended().await, &[kind::ENGINE_STOPPED]);
    assert_eq!(RUNNING.load(SeqCst), 0);

    LIFE.store(3, SeqCst);
    let engine = open().await?;
    let run = engine.get(SCRIPT, run.id());
    assert_eq!(run.result().await?, "drains1 breaks3 intercepts3 calls3 resumes13 stops3");
    drop(engine);
    assert_has(run.result().await.unwrap_err(), &["was dropped"]);
    Ok(())
}

#[test]
fn an_engine_stops_when_its_runtime_has_shut_down() -> Result<()> {
    let engine = tokio::runtime::Runtime::new()?.block_on(Engine::open(config()))?;
    let outcome =
        tokio::runtime::Runtime::new()?.block_on(result_of(&engine, script!(|ctx| mark(ctx, "a").await?)));
    assert_has(outcome.unwrap_err(), &["runtime"]);
    Ok(())
}

#[tokio::test]
async fn a_program_finds_the_bundle_and_a_signal_ends_both() -> Result<()> {
    if let Ok(dir) = std::env::var("CHILD_DIR") {
        assert_has(Engine::open(config().dir(dir)).await.unwrap_err(), &["FUSEE_ENCRYPTION_KEY_FILE"]);
        let _engine = Engine::open(config()).await?;
        succeed(shell("kill -TERM $PPID"));
        return pending().await;
    }
    let (dir, host, program) = (TempDir::new(), fusee(&[]), std::env::current_exe()?);
    std::fs::write(dir.path("launcher"), format!("#!/bin/sh\n{host:?} host\n: > {:?}\n", dir.path("ended")))?;
    // Another process makes the copies, because this one's forks would keep them open for writing.
    succeed(shell(&format!(
        "cd {:?}; mkdir -p fusee/bin; install launcher fusee/bin/fusee; cp {program:?} program",
        dir.0
    )));
    let mut child = Command::new(dir.path("program"));
    child
        .env_remove("FUSEE_COMMAND")
        .env("CHILD_DIR", dir.path("data"))
        .env("FUSEE_ENCRYPTION_KEY_FILE", "keys");
    assert_eq!(child.arg("finds_the_bundle").output()?.status.signal(), Some(15));
    eventually(async || std::fs::exists(dir.path("ended")).unwrap()).await;
    Ok(())
}

#[tokio::test]
async fn open_says_what_is_wrong() {
    let older = r#""${FUSEE_COMMAND:-fusee}" host | sed -u '1s/,"zones"//'"#;
    for (text, config) in [
        ("make bundle", config().command(Command::new(TempDir::new().path("fusee")))),
        ("upgrade the host", config().command(shell(older))),
        ("exit status: 3", config().command(shell("exit 3"))),
        ("cannot read", config().command(shell("echo usage; read line"))),
        ("no_such_setting", config().setting("no_such_setting", 1)),
    ] {
        assert_has(Engine::open(config).await.unwrap_err(), &[text]);
    }
}

#[tokio::test]
#[ignore = "it takes 30 seconds, so only `.ci/run rust-slow` runs it"]
async fn close_kills_a_frozen_host() -> Result<()> {
    let engine = Engine::open(config()).await?;
    succeed(shell(&format!("kill -STOP {}", engine.host_pid())));
    assert_has(engine.close().await.unwrap_err(), &["has killed it"]);
    Ok(())
}

#[test]
fn a_stopped_attempt_never_begins_and_a_thread_keeps_its_permit() -> Result<()> {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    static HAS_GIVEN_UP: std::sync::Once = std::sync::Once::new();
    static BEGUN: tokio::sync::Notify = tokio::sync::Notify::const_new();
    static MAY_END: std::sync::Once = std::sync::Once::new();
    let count = |step, ()| echo(step, CALLS.fetch_add(1, SeqCst));
    let runtime = tokio::runtime::Builder::new_current_thread().build()?; // The SDK needs no timers.
    runtime.block_on(async {
        let engine = Engine::open(config()).await?;
        let script = script!(|ctx| {
            let blocker = ctx
                .step("blocks the runtime", |step, ()| echo(step, ()).inspect(|_| HAS_GIVEN_UP.wait()), &())
                .start();
            ctx.step("late", count, &()).timeout(Duration::from_millis(50)).await.unwrap_err();
            ctx.sleep("", Duration::from_millis(1)).await?; // The stop has arrived before this result.
            HAS_GIVEN_UP.call_once(|| {});
            blocker.await?;

            let thread = async |step: Step, ()| {
                step.spawn_blocking(|_| {
                    BEGUN.notify_one();
                    MAY_END.wait();
                    Ok(())
                })
                .await
            };
            let limit = || Limit::new("one", 1);
            let thread = ctx.step("thread", thread, &()).limit(limit()).start();
            ctx.step("begun", |_, ()| BEGUN.notified().map(Ok), &()).await?;
            thread.cancel();
            let next = ctx.step("next", count, &()).limit(limit()).start();
            fail_with(ctx, || Err("a plain error".into())).await.unwrap_err();
            let has_waited = !next.is_finished();
            MAY_END.call_once(|| {});
            (has_waited, next.await?)
        });
        assert_eq!(result_of(&engine, script).await?, json!([true, 0]));
        Ok(())
    })
}

#[tokio::test]
async fn a_step_that_fails_with_a_kind_while_its_engine_closes_runs_again() -> Result<()> {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    static BREAKS: tokio::sync::Notify = tokio::sync::Notify::const_new();
    async fn upload(_: Step, (): ()) -> Result<u32> {
        match CALLS.fetch_add(1, SeqCst) {
            0 => BREAKS.notified().map(|()| sold_out()).await,
            earlier => Ok(earlier),
        }
    }
    let dir = TempDir::new();
    let open = || Engine::open(config().dir(&dir.0).setting("drain", "1m"));
    let engine = open().await?;
    let run = start(&engine, script!(|ctx| ctx.step("put", upload, &()).await?)).await?;
    eventually(async || CALLS.load(SeqCst) == 1).await;
    // The host then reads the error right behind the request to close, unless the SDK delays the error.
    succeed(shell(&format!("kill -STOP {}", engine.host_pid())));
    let breakage = async {
        BREAKS.notify_one();
        tokio::time::sleep(Duration::from_millis(100)).await;
        succeed(shell(&format!("kill -CONT {}", engine.host_pid())));
    };
    join!(biased; engine.close(), breakage).0?;
    assert_eq!(open().await?.get(SCRIPT, run.id()).result().await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_run_records_the_setting_build_or_a_digest_of_the_executable() -> Result<()> {
    let build_of = async |config: Config| -> Result<Option<String>> {
        const IDLE: Workflow<(), ()> = Workflow::new("idle");
        let engine = Engine::open(config.dir(":memory:").workflow(IDLE.define(async |_, ()| Ok(())))).await?;
        let run = engine.start(IDLE, "a", &()).await?;
        run.result().await?;
        Ok(run.describe().await?.build)
    };
    if cfg!(target_os = "linux") {
        // Only an ELF file has a digest that is cheap to read.
        assert_eq!(build_of(Config::new()).await?.map(|digest| digest.len()), Some(8));
    }
    assert_eq!(build_of(Config::new().setting("build", "v1")).await?.as_deref(), Some("v1"));
    Ok(())
}
