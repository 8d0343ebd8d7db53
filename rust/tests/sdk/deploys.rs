//! Deploys that a run survives.

use crate::support::*;

cases!(a_deploy_may_change_a_limit_the_reads_of_the_time_and_an_empty_result);

static PROGRESS: AtomicU32 = AtomicU32::new(0);
static STAMP: Mutex<SystemTime> = Mutex::new(UNIX_EPOCH);

fn mapping(limit: usize) -> Script {
    script!(|ctx| {
        let log = move || _ = (limit % 2 == 1).then(|| ctx.now());
        log();
        let first = match limit {
            4 => mark(ctx, "notify").await.map(|()| None)?,
            _ => ctx.step("notify", async |_, ()| Ok(Some(1)), &()).await?,
        };
        *STAMP.lock().unwrap() = ctx.now();
        let counts = Rc::new((Cell::new(0), Cell::new(0)));
        let item = async move |number: u32| {
            let (done, running) = &*counts;
            log();
            running.set(running.get() + 1);
            PROGRESS.store(100 * done.get() + running.get(), SeqCst);
            ctx.wait_for(POKE).await?;
            running.set(running.get() - 1);
            done.set(done.get() + 1);
            Ok(number)
        };
        (first, ctx.map(0..24, limit, item).await?.len())
    })
}

async fn a_deploy_may_change_a_limit_the_reads_of_the_time_and_an_empty_result(
    engine: &TestEngine,
) -> Result<()> {
    let run = start(engine, mapping(4)).await?;
    let stamp = *STAMP.lock().unwrap();
    for (round, limit) in (1..).zip([4, 1, 5, 2]) {
        deploy(run.id(), mapping(limit as usize));
        engine.crash().await;
        for _ in 0..5 {
            run.signal(POKE, &0).await?;
        }
        engine.skip(HOUR).await;
        assert_eq!((PROGRESS.load(SeqCst), *STAMP.lock().unwrap()), (500 * round + limit, stamp));
    }
    for _ in 0..4 {
        run.signal(POKE, &0).await?;
    }
    assert_eq!(run.result().await?, json!([null, 24]));
    Ok(())
}
