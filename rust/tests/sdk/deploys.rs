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

#[derive(Debug, Serialize, Deserialize)]
struct Account {
    id: String,
}

static PAYMENTS: AtomicU32 = AtomicU32::new(0);

fn payout<T: Payload>(input: fn() -> T, is_up: bool) -> Script {
    let pay = move |_: Step, _: T| async move {
        PAYMENTS.fetch_add(1, SeqCst);
        if is_up { Ok("paid".to_string()) } else { sold_out() }
    };
    let retry = || Retry::new(None).initial(Duration::from_millis(50)).factor(1.0);
    script!(|ctx| ctx.step("pay", pay, &input()).retry(retry()).await?)
}

#[tokio::test]
async fn a_step_that_cannot_decode_its_accepted_input_waits_for_a_rollback() -> Result<()> {
    let dir = TempDir::new();
    let open = |build, is_checked| {
        Engine::open(config().dir(&dir.0).deploy_check(is_checked).setting("build", build))
    };
    let engine = open("a", false).await?;
    let run = start(&engine, payout(|| "ann".to_string(), false)).await?;
    eventually(async || PAYMENTS.load(SeqCst) > 1).await;
    engine.close().await?;

    let before = PAYMENTS.load(SeqCst);
    deploy(run.id(), payout(|| Account { id: "ann".into() }, true));
    assert_has(open("b", true).await.map(drop).unwrap_err(), &["step 'pay'", "cannot decode its input"]);
    let engine = open("b", false).await?;
    assert_has(held_text(&engine.get(SCRIPT, run.id())).await, &["unreadable-input", "Account"]);
    engine.close().await?;

    deploy(run.id(), payout(|| "ann".to_string(), true));
    let engine = open("c", true).await?;
    assert_eq!(engine.get(SCRIPT, run.id()).result().await?, "paid");
    assert_eq!(PAYMENTS.load(SeqCst), before + 1);
    Ok(engine.close().await?)
}

#[tokio::test]
async fn a_patch_is_split_only_if_two_places_get_different_answers() -> Result<()> {
    let dir = TempDir::new();
    let open = || Engine::open(config().dir(&dir.0));
    let old = || -> Script { script!(|ctx| (mark(ctx, "charge").await?, ctx.wait_for(POKE).await?)) };
    let engine = open().await?;
    let (split, looping) = (start(&engine, old()).await?, start(&engine, old()).await?);
    eventually(async || marks(&split).await == "charge" && marks(&looping).await == "charge").await;
    engine.close().await?;

    deploy(
        split.id(),
        script!(|ctx| {
            if !ctx.patched("later") {
                mark(ctx, "charge").await?;
            }
            ctx.wait_for(POKE).await?;
            if ctx.patched("later") {
                mark(ctx, "charge").await?;
            }
        }),
    );
    deploy(
        looping.id(),
        script!(|ctx| while !ctx.patched("later") {
            mark(ctx, "charge").await?;
            ctx.wait_for(POKE).await?;
        }),
    );
    let engine = open().await?;
    let (split, looping) = (engine.get(SCRIPT, split.id()), engine.get(SCRIPT, looping.id()));
    split.signal(POKE, &1).await?;
    looping.signal(POKE, &1).await?;
    assert_has(held_text(&split).await, &["split-patch", "deploys.rs:"]);
    assert_eq!((marks(&split).await, looping.result().await?), ("charge".into(), Value::Null));
    Ok(engine.close().await?)
}
