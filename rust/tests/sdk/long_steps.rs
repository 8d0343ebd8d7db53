//! Steps that run at most once, that are asked to stop, or whose real outcome a workflow awaits.

use crate::support::*;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

const SERVED: RemoteStep<(), String> = RemoteStep::new("far", "step");

/// Reports its begin, waits for its stop, and reports the reason.
async fn await_stop(step: Step, events: UnboundedSender<String>) -> Result<String> {
    let stop = step.intercept_stop();
    events.send(format!("in {}", step.workflow()))?;
    let error = stop.await;
    events.send(format!("{:?}", step.cancel_reason().unwrap()))?;
    Err(error)
}

async fn serving(config: Config, events: &UnboundedSender<String>) -> Result<Engine> {
    let (engine, events) = (Engine::open(config).await?, events.clone());
    let serving = Serving::pools(["far"]).step(SERVED, move |step, ()| await_stop(step, events.clone()));
    engine.serve(serving).await?;
    Ok(engine)
}

/// Returns a script that calls `await_stop`, here or in the pool, and gives the kind of its error.
fn waiting(events: &UnboundedSender<String>, is_served: bool, timeout: Duration) -> Script {
    let events = events.clone();
    Arc::new(move |ctx, _| {
        let events = events.clone();
        let function = move |step, ()| await_stop(step, events.clone());
        async move {
            let call = if is_served { ctx.remote(SERVED, &()) } else { ctx.step("step", function, &()) };
            Ok(json!(call.at_most_once(true).timeout(timeout).await.unwrap_err().kind()))
        }
        .boxed_local()
    })
}

async fn next_two(events: &mut UnboundedReceiver<String>) -> [String; 2] {
    [events.recv().await.unwrap(), events.recv().await.unwrap()]
}

#[tokio::test]
async fn an_at_most_once_step_is_not_called_again_after_a_kill() -> Result<()> {
    let (dir, (sender, mut events)) = (TempDir::new(), unbounded_channel());
    let killed = serving(config().dir(&dir.0), &sender).await?;
    let local = start(&killed, waiting(&sender, false, HOUR)).await?;
    let served = start(&killed, waiting(&sender, true, HOUR)).await?;
    assert_eq!(next_two(&mut events).await, ["in script"; 2]);
    succeed(shell(&format!("kill -9 {}", killed.host_pid())));
    assert_eq!(next_two(&mut events).await, ["Shutdown"; 2]);
    assert_is(killed.ended().await, &[kind::ENGINE_STOPPED]);

    let engine = serving(config().dir(&dir.0), &sender).await?;

    for run in [local, served] {
        assert_eq!(engine.get(SCRIPT, run.id()).result().await?, kind::STEP_INTERRUPTED);
    }
    assert!(events.is_empty());
    Ok(engine.close().await?)
}

#[tokio::test]
async fn a_simulation_calls_no_at_most_once_attempt_twice() {
    static ATTEMPTS: Mutex<Vec<u64>> = Mutex::new(Vec::new());
    async fn send(step: Step, (): ()) -> Result<()> {
        ATTEMPTS.lock().unwrap().push(step.attempt());
        Ok(())
    }
    let mut retries = 0;
    testing::run_seeds(config(), testing::Faults::default().crash(0.3), 0..10, async |engine| {
        result_of(
            engine,
            script!(|ctx| ctx.step("send", send, &()).at_most_once(true).attempts(None).await?),
        )
        .await?;
        let attempts = std::mem::take(&mut *ATTEMPTS.lock().unwrap());
        assert!(attempts.is_sorted_by(|a, b| a < b), "{attempts:?}");
        retries += attempts.last().unwrap() - 1;
        Ok(())
    })
    .await;
    assert!(retries > 0);
}

#[tokio::test]
async fn a_step_that_has_seen_draining_still_counts() -> Result<()> {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    async fn work(step: Step, (): ()) -> Result<String> {
        CALLS.fetch_add(1, SeqCst);
        while !step.is_draining() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(format!("drained {:?}", step.cancel_reason()))
    }
    let dir = TempDir::new();
    let closed = Engine::open(config().dir(&dir.0).setting("drain", "1m")).await?;
    closed.serve(Serving::pools(["far"]).step(SERVED, work)).await?;
    let local = start(&closed, script!(|ctx| ctx.step("work", work, &()).await?)).await?;
    let served = start(&closed, script!(|ctx| ctx.remote(SERVED, &()).await?)).await?;
    eventually(async || CALLS.load(SeqCst) == 2).await;
    closed.close().await?;

    let engine = Engine::open(config().dir(&dir.0)).await?;

    for run in [local, served] {
        assert_eq!(engine.get(SCRIPT, run.id()).result().await?, "drained None");
    }
    assert_eq!(CALLS.load(SeqCst), 2);
    Ok(engine.close().await?)
}

#[tokio::test]
async fn a_step_learns_why_it_must_stop() -> Result<()> {
    let (sender, mut events) = unbounded_channel();
    let engine = serving(config().setting("drain", "1ms"), &sender).await?;
    start(&engine, waiting(&sender, false, Duration::from_secs(2))).await?;
    assert_eq!(next_two(&mut events).await, ["in script", "Timeout"]);
    for is_served in [false, true] {
        let run = start(&engine, waiting(&sender, is_served, HOUR)).await?;
        events.recv().await;
        run.cancel("enough").await?;
        assert_eq!(events.recv().await.unwrap(), "Cancelled");
        start(&engine, waiting(&sender, is_served, HOUR)).await?;
        events.recv().await;
    }
    engine.close().await?;
    assert_eq!(next_two(&mut events).await, ["Shutdown"; 2]);
    Ok(())
}

#[tokio::test]
async fn outcome_waits_until_a_cancelled_step_has_stopped() -> Result<()> {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    async fn replicate(step: Step, ending: i64) -> Result<String> {
        let stop = step.intercept_stop();
        CALLS.fetch_add(1, SeqCst);
        let error = stop.await;
        tokio::time::sleep(Duration::from_millis(100)).await;
        [Ok("flushed".into()), sold_out(), Err(error)][ending as usize].clone()
    }
    let engine = Engine::open(config()).await?;
    for (ending, expected) in [(0, "flushed"), (1, "SoldOut"), (2, kind::STEP_CANCELLED)] {
        for cancels_run in [false, true] {
            let script = script!(|ctx| {
                let mut work = ctx.step("replicate", replicate, &ending).start();
                if cancels_run {
                    assert!((&mut work).await.unwrap_err().is_cancelled());
                } else {
                    ctx.wait_for(POKE).await?;
                    work.cancel();
                }
                let unbegun = mark(ctx, "never");
                unbegun.cancel();
                (
                    work.outcome().await.unwrap_or_else(|error| error.kind().into()),
                    unbegun.outcome().await.unwrap_err().is(kind::STEP_CANCELLED),
                    ctx.step("plain", echo, &7).outcome().await?,
                )
            });
            CALLS.store(0, SeqCst);
            let run = start(&engine, script).await?;
            eventually(async || CALLS.load(SeqCst) == 1).await;
            if cancels_run {
                run.cancel("enough").await?;
            } else {
                run.signal(POKE, &1).await?;
            }
            assert_eq!(run.result().await?, json!([expected, true, 7]));
            assert_eq!(logged(&run, "unawaited"), 0);
        }
    }
    Ok(engine.close().await?)
}
