//! Workers, clients, step workers and replicas. The conformance suite has their failovers.

use crate::support::*;
use tokio::sync::Notify;

#[tokio::test]
async fn a_worker_a_client_and_a_step_worker_encrypt() -> Result<()> {
    const FAIL: RemoteStep<(), ()> = RemoteStep::new("rust", "fail");
    const SLOW: RemoteStep<String, String> = RemoteStep::new("rust", "slow");
    static SHUTDOWN: Notify = Notify::const_new();
    let (dir, address) = (TempDir::new(), free_address());
    let (keys, data) = (dir.path("keys"), dir.path("data"));
    succeed(fusee(&["keys", "add", &keys]));
    let mut server = fusee(&["server", "--dir", &data, "--log-level", "warning"]).spawn()?;
    let server = OnDrop(move || _ = (server.kill(), server.wait()));
    let open = |config: Config| {
        Engine::open(
            config.dir(format!("fusee+unix://{data}/server.sock")).setting("encryption_key_file", &*keys),
        )
    };
    let (worker, client) = tokio::try_join!(open(config()), open(Config::new().setting("api", &*address)))?;
    let script = script!(|ctx| {
        let code = ctx.remote(FAIL, &()).await.unwrap_err().data::<u8>("Declined")?;
        ctx.remote(SLOW, &format!("classified {code:?}")).await?
    });
    let run = start(&client, script).await?;

    let step_worker =
        || StepWorker::new().url(&format!("http://{address}")).key_file(&keys).drain(Duration::ZERO);
    let first = step_worker().step(FAIL, async |_, ()| Err(Error::new("Declined", "no").with_data(&51)));
    let first = first.step(SLOW, async |step, _| {
        SHUTDOWN.notify_one();
        step.intercept_stop().await;
        Ok("partial".into())
    });
    first.run(SHUTDOWN.notified()).await?;
    step_worker().step(SLOW, echo).run(run.result()).await?;
    assert_eq!(run.result().await?, "classified Some(51)");
    assert_is(step_worker().step(SLOW, echo).step(SLOW, echo).run(async {}).await, &[kind::CONFIG]);
    tokio::try_join!(client.close(), worker.close())?;
    drop(server);
    succeed(shell(&format!("grep -rq {} {data:?} && ! grep -r classified {data:?}", run.id())));
    Ok(())
}

#[tokio::test]
async fn a_replica_works_at_the_previous_format_level() -> Result<()> {
    let (dir, address) = (TempDir::new(), free_address());
    let cluster = json!({"me": "a", "replicas": {"a": address}});
    let engine = Engine::open(config().dir(&dir.0).setting("cluster", cluster)).await?;
    succeed(fusee(&["cluster", "init", "--seed", &address, "--format-level", "8"]));
    let script = script!(|ctx, round| match round {
        0 => ctx.continue_as_new(SCRIPT, &ctx.wait_for(POKE).await?).await?,
        1 => json!([ctx.child(SCRIPT, &(ctx.info().id + "+child"), &2).await?, ctx.wait_for(POKE).await?]),
        _ => json!(ctx.step("echo", echo, &u64::MAX).attempts(2).await?),
    });
    let run = start(&engine, script).with_signal(POKE, &1).await?;
    run.signal(POKE, &7).await?;
    assert_eq!(run.result().await?, json!([u64::MAX, 7]));

    let newest = engine.get(SCRIPT, run.id());
    assert_eq!(newest.reset(2).reapply(Reapply::None).await?.ordinal, 3);
    newest.signal(POKE, &8).await?;
    assert_eq!(newest.result().await?, json!([u64::MAX, 8]));
    Ok(engine.close().await?)
}
