//! With `deploy_check`, the host replays the open runs through this program before it opens.

use crate::support::*;

fn release(before: &'static str, after: &'static str) -> Script {
    script!(|ctx| {
        mark(ctx, before).await?;
        ctx.wait_for(POKE).await?;
        after
    })
}

#[tokio::test]
async fn only_a_build_that_cannot_continue_a_run_is_refused() -> Result<()> {
    let dir = TempDir::new();
    let open = |build| Engine::open(config().dir(&dir.0).deploy_check(true).setting("build", build));
    let engine = open("one").await?;
    let run = start(&engine, release("reserve", "shipped")).await?;
    eventually(async || marks(&run).await == "reserve").await;
    engine.close().await?;

    deploy(run.id(), release("screen", "shipped"));
    let refused = open("two").await.map(drop).unwrap_err();
    assert!(refused.is(kind::DIRECTORY_REFUSED), "{refused:?}");
    assert_has(refused, &["failed its deploy check", &format!("{}/1", run.id()), "deploy_check.rs:"]);

    deploy(run.id(), release("reserve", "sent"));
    let engine = open("three").await?;
    let run = engine.get(SCRIPT, run.id());
    run.signal(POKE, &1).await?;
    assert_eq!(run.result().await?, "sent");
    Ok(engine.close().await?)
}
