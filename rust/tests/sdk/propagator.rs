//! A context propagator carries a task-local value from a start into each attempt of its run.

use crate::support::*;
use std::collections::BTreeMap;
use std::future::{Ready, ready};
use std::sync::LazyLock;
use tokio::sync::Barrier;

// HTTP headers would lose both the case of this name and the letters of this value.
const HEADER: &str = "Tenant-ID";
const BAKERY: &str = "Zoë's-bakery-東京";
const REMOTE: RemoteStep<(), String> = RemoteStep::new("rust", "remote");
const PING: Update<(), ()> = Update::new("ping");

tokio::task_local!(static TENANT: String);

struct Tenants;

impl ContextPropagator for Tenants {
    fn inject(&self) -> Result<BTreeMap<String, String>> {
        match TENANT.try_get().ok() {
            Some(tenant) if tenant == "no start" => sold_out(),
            tenant => Ok(BTreeMap::from_iter(tenant.map(|tenant| (HEADER.into(), tenant)))),
        }
    }

    async fn scope<T: Send>(
        &self,
        headers: &BTreeMap<String, String>,
        attempt: impl Future<Output = T> + Send,
    ) -> Result<T> {
        match headers.get(HEADER).map_or("nobody", String::as_str) {
            "error" => sold_out(),
            "panic" => panic!("no attempt"),
            "hang" => pending().await,
            tenant => Ok(TENANT.scope(tenant.into(), attempt).await),
        }
    }
}

async fn as_tenant<F: IntoFuture>(tenant: &str, call: F) -> F::Output {
    TENANT.scope(tenant.into(), call.into_future()).await
}

/// Reads the tenant before it returns its future.
fn look(_: Step, (): ()) -> Ready<Result<String>> {
    ready(Ok(TENANT.get()))
}

fn look_once() -> Script {
    script!(|ctx| {
        ctx.on_update(PING, async |()| Ok(()));
        ctx.step("look", look, &()).await?
    })
}

/// Continues as new at a signal, and then returns what each kind of attempt has seen.
fn look_everywhere() -> Script {
    let retried = async |step: Step, ()| match step.attempt() {
        1 => sold_out().map_err(|error| error.retry_after(Duration::from_millis(1))),
        _ => Ok(TENANT.get()),
    };
    let refuse = async |_, _| Err(Error::new("Seen", TENANT.get()));
    script!(|ctx, round| match round {
        0 => ctx.continue_as_new(SCRIPT, &ctx.wait_for(POKE).await?).await?,
        1 => json!([
            ctx.step("retry", retried, &()).attempts(2).await?,
            ctx.completion::<(), _>("ask", refuse).await.unwrap_err().to_string(),
            ctx.child(SCRIPT, &format!("{}+{}", ctx.info().id, ctx.uuid()), &2).await?,
            ctx.remote(REMOTE, &()).await?,
        ]),
        _ => json!(ctx.step("look", look, &()).await?),
    })
}

#[tokio::test]
async fn each_start_carries_its_own_context() -> Result<()> {
    let engine = Engine::open(config().context_propagator(Tenants)).await?;
    let begin = || start(&engine.client(), look_once());
    for (run, seen) in [
        (as_tenant(BAKERY, begin()).await?, BAKERY),
        (as_tenant("signal", begin().with_signal(POKE, &1)).await?, "signal"),
        (as_tenant("update", begin().with_update(PING, &())).await?.0, "update"),
        (as_tenant(BAKERY, begin().header(HEADER, "own")).await?, "own"),
        (as_tenant(BAKERY, begin().header("tenant-id", "own")).await?, BAKERY),
        (begin().await?, "nobody"),
    ] {
        assert_eq!(run.result().await?, seen);
    }

    // These two attempts overlap on the test's only thread, and each also has a trace.
    static BOTH: LazyLock<Barrier> = LazyLock::new(|| Barrier::new(2));
    let meet = async |step: Step, ()| {
        BOTH.wait().await;
        Ok(json!([TENANT.get(), step.headers(), step.trace().contains_key("traceparent")]))
    };
    let check = async |tenant| {
        let start = start(&engine, script!(|ctx| ctx.step("meet", meet, &()).await?));
        let run = as_tenant(tenant, start.trace([("traceparent".into(), crate::traces::traceparent())]))
            .await
            .unwrap();
        assert_eq!(run.result().await.unwrap(), json!([tenant, {HEADER: tenant}, true]));
    };
    join!(check("acme"), check("zenith"));
    Ok(())
}

#[tokio::test]
async fn a_failing_propagator_fails_its_start_or_its_attempt() -> Result<()> {
    let engine = Engine::open(config().context_propagator(Tenants)).await?;
    assert_is(as_tenant("no start", engine.start(SCRIPT, "refused", &0)).await, &["SoldOut"]);
    assert_is(engine.get(SCRIPT, "refused").describe().await, &[kind::RUN_NOT_FOUND]);

    let brief = Duration::from_millis(10);
    for (tenant, timeout, kind) in
        [("error", HOUR, "SoldOut"), ("panic", HOUR, kind::PANIC), ("hang", brief, kind::STEP_TIMEOUT)]
    {
        let script = script!(|ctx| {
            ctx.step("look", look, &()).retry(Retry::new(2).initial(brief)).timeout(timeout).await?
        });
        assert_is(as_tenant(tenant, result_of(&engine, script)).await, &[kind::RETRIES_EXHAUSTED, kind]);
    }
    Ok(())
}

#[tokio::test]
async fn the_context_reaches_each_attempt_in_the_simulator() {
    testing::run(config().context_propagator(Tenants), async |engine| {
        engine.stub(REMOTE.name(), look);
        let run = as_tenant(BAKERY, start(engine, look_everywhere())).await?;
        engine.crash().await;
        as_tenant("the sender", run.signal(POKE, &1)).await?;
        assert_eq!(run.result().await?, json!(vec![BAKERY; 4]));
        Ok(())
    })
    .await;
}

#[cfg(feature = "http")]
#[tokio::test]
async fn the_encrypted_context_crosses_processes_a_restart_and_a_reset() -> Result<()> {
    let (dir, address) = (TempDir::new(), free_address());
    let (keys, data, url) = (dir.path("keys"), dir.path("data"), format!("http://{address}"));
    succeed(fusee(&["keys", "add", &keys]));
    let mut server = fusee(&["server", "--dir", &data, "--log-level", "warning"]).spawn()?;
    let _server = OnDrop(move || _ = (server.kill(), server.wait()));
    let open = || {
        let config = config().dir(format!("fusee+unix://{data}/server.sock")).context_propagator(Tenants);
        let config = config.setting("api", &*address).setting("web", json!({"decrypt": true}));
        Engine::open(config.setting("encryption_key_file", &*keys))
    };
    let first = open().await?;
    let client = crate::http::connect(crate::http::with_user_token(&[&url]).context_propagator(Tenants))?;
    let run = as_tenant(BAKERY, start(&client, look_everywhere())).await?;
    first.close().await?;

    let second = open().await?;
    run.signal(POKE, &1).await?;
    let newest = client.get(SCRIPT, run.id());
    let check = async {
        assert_eq!(run.result().await.unwrap(), json!(vec![BAKERY; 4]));
        assert_eq!(newest.reset(1).repeat_effects(true).await.unwrap().ordinal, 3);
        assert_eq!(newest.result().await.unwrap(), json!(vec![BAKERY; 4]));
    };
    StepWorker::new()
        .url(&url)
        .key_file(&keys)
        .context_propagator(Tenants)
        .step(REMOTE, look)
        .run(check)
        .await?;
    succeed(shell(&format!("grep -rq {} {data:?} && ! grep -r bakery {data:?}", run.id())));
    Ok(second.close().await?)
}
