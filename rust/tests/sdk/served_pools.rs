//! Engines that serve pools, and calls that choose their pool.

use crate::support::*;

const FETCH: RemoteStep<(), String> = RemoteStep::new("heavy", "fetch");
const ENCODE: RemoteStep<String, String> = RemoteStep::new("heavy", "encode");
const MOMENT: Duration = Duration::from_millis(1);

fn machine(pool: &'static str) -> Serving {
    Serving::pools(["heavy", pool])
        .step(FETCH, move |_, ()| async move { Ok(pool.into()) })
        .step(ENCODE, move |_, film| async move { Ok(format!("{film} on {pool}")) })
}

fn convert() -> Script {
    script!(|ctx| {
        let pool = ctx.remote(FETCH, &()).await?;
        ctx.remote(ENCODE, &"film".into()).pool(pool).pool_timeout(HOUR).await?
    })
}

#[tokio::test]
async fn an_engine_serves_pools() -> Result<()> {
    let engine = Engine::open(config()).await?;
    a_private_pool_gets_the_further_step(&engine).await?;
    a_pool_timeout_is_final_and_needs_a_pool(&engine).await?;
    a_function_cannot_run_in_a_pool(&engine).await?;
    a_step_resumes_from_its_heartbeat_and_writes_items(&engine).await?;
    a_cancellation_reaches_each_slot(&engine).await?;
    mistakes_are_refused(&engine).await?;
    Ok(engine.close().await?)
}

async fn a_private_pool_gets_the_further_step(engine: &Engine) -> Result<()> {
    engine.serve(machine("private:a")).await?;
    assert_eq!(result_of(engine, convert()).await?, "film on private:a");
    Ok(())
}

async fn a_pool_timeout_is_final_and_needs_a_pool(engine: &Engine) -> Result<()> {
    let script = script!(|ctx| {
        let call = ctx.remote(FETCH, &()).pool("private:gone").pool_timeout(MOMENT);
        let error = call.retry(Retry::new(2).initial(HOUR)).await.unwrap_err();
        (error.is(kind::POOL_TIMEOUT), ctx.step("near", echo, &7).pool_timeout(MOMENT).await?)
    });
    assert_eq!(result_of(engine, script).await?, json!([true, 7]));
    Ok(())
}

async fn a_function_cannot_run_in_a_pool(engine: &Engine) -> Result<()> {
    let run = start(engine, script!(|ctx| mark(ctx, "encode").pool("heavy").await?)).await?;
    assert_has(held_text(&run).await, &["only `ctx.remote`", "served_pools.rs"]);
    Ok(())
}

async fn a_step_resumes_from_its_heartbeat_and_writes_items(engine: &Engine) -> Result<()> {
    let resume = async |step: Step, ()| {
        let Some(done) = step.last_heartbeat::<u64>()? else {
            step.heartbeat(&7)?;
            return sold_out();
        };
        step.write(ITEMS, &done).await?;
        Ok(step.headers()["tenant"].clone())
    };
    engine.serve(Serving::pools(["resumes"]).step(FETCH, resume)).await?;
    let script =
        script!(|ctx| ctx.remote(FETCH, &()).pool("resumes").retry(Retry::new(2).initial(MOMENT)).await?);
    let run = start(engine, script).header("tenant", "acme").await?;
    assert_eq!((run.result().await?, run.latest(ITEMS).await?), (json!("acme"), 7));
    Ok(())
}

async fn a_cancellation_reaches_each_slot(engine: &Engine) -> Result<()> {
    static RUNNING: AtomicU32 = AtomicU32::new(0);
    let wait = async |_: Step, ()| {
        RUNNING.fetch_add(1, SeqCst);
        let _end = OnDrop(|| _ = RUNNING.fetch_sub(1, SeqCst));
        pending().await
    };
    engine.serve(Serving::pools(["waits"]).step(FETCH, wait).slots(2)).await?;
    let script = script!(|ctx| tokio::try_join!(
        ctx.remote(FETCH, &()).pool("waits"),
        ctx.remote(FETCH, &()).pool("waits")
    )?);
    let run = start(engine, script).await?;
    eventually(async || RUNNING.load(SeqCst) == 2).await;
    run.cancel("enough").await?;
    assert_is(run.result().await, &[kind::WORKFLOW_CANCELLED]);
    eventually(async || RUNNING.load(SeqCst) == 0).await;
    Ok(())
}

async fn mistakes_are_refused(engine: &Engine) -> Result<()> {
    let twice = || Serving::pools(["twice"]).step(ENCODE, echo);
    let refuses = async |serving: Serving, text| {
        let error = engine.serve(serving).await.unwrap_err();
        assert_eq!(error.kind(), kind::CONFIG);
        assert_has(error, &[text]);
    };
    refuses(Serving::pools([""; 0]).step(ENCODE, echo), "at least one pool").await;
    refuses(Serving::pools(["twice"]), "at least one step").await;
    refuses(twice().slots(0), "at least 1").await;
    refuses(twice().slots(u32::MAX), "at most").await;
    refuses(twice().step(ENCODE, echo), "already has a function").await;
    engine.serve(twice()).await?;
    refuses(twice(), "already has a function").await;
    let script = script!(|ctx| ctx.remote(ENCODE, &"film".into()).pool("twice").await?);
    assert_eq!(result_of(engine, script).await?, "film");
    Ok(())
}

#[tokio::test]
async fn a_client_serves_an_encrypted_pool_with_its_state_and_finishes_its_step_before_it_closes()
-> Result<()> {
    struct Calls(Arc<AtomicU32>);
    async fn slow(step: Step<Calls>, (): ()) -> Result<String> {
        step.state().0.fetch_add(1, SeqCst);
        tokio::time::sleep(Duration::from_millis(500)).await;
        Ok("finished".into())
    }
    let (dir, calls) = (TempDir::new(), Arc::new(AtomicU32::new(0)));
    let (keys, data) = (dir.path("keys"), dir.path("data"));
    succeed(fusee(&["keys", "add", &keys]));
    let mut server = fusee(&["server", "--dir", &data, "--log-level", "warning"]).spawn()?;
    let _server = OnDrop(move || _ = (server.kill(), server.wait()));
    let url = format!("fusee+unix://{data}/server.sock");
    let (worker, client) = tokio::try_join!(
        Engine::open(config().dir(&url).setting("encryption_key_file", &*keys)),
        Engine::open(
            Config::with_state(Calls(calls.clone())).dir(&url).setting("encryption_key_file", &*keys)
        ),
    )?;
    let serving = |pool| Serving::pools([pool]).step(FETCH, slow);
    assert_has(worker.serve(serving("heavy")).await.unwrap_err(), &["Calls`, which is not the engine's"]);
    client.serve(serving("heavy")).await?;
    let run = start(&worker, script!(|ctx| ctx.remote(FETCH, &()).await?)).await?;
    eventually(async || calls.load(SeqCst) == 1).await;

    client.close().await?;

    assert_eq!(run.result().await?, "finished");
    assert_is(client.serve(serving("late")).await, &[kind::ENGINE_STOPPED]);
    Ok(worker.close().await?)
}

#[tokio::test]
async fn a_simulation_runs_the_served_steps_that_have_no_stub() {
    testing::run_seeds(config(), testing::Faults::default().crash(0.2), 0..3, async |engine| {
        engine.serve(machine("private:a")).await; // Each seed begins without the last one's functions.
        assert_eq!(result_of(engine, convert()).await?, "film on private:a");
        engine.stub("encode", echo::<String>);
        assert_eq!(result_of(engine, convert()).await?, "film");
        Ok(())
    })
    .await;
}
