//! Leaves open runs, or continues them. `record_sdk_runs.py` builds it on a release, and `slow_checks.py` on this checkout.

use serde_json::json;
use std::process::Command;
use std::time::Duration;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Approval {
    by: String,
    note: Option<String>,
}

/// Defines the workflow. The body of its step differs between the two actions.
macro_rules! config {
    ($age:ident, $dir:expr, $host:expr) => {{
        let script = fusee::Workflow::new("script").define(async |ctx: fusee::Ctx, payees: Vec<char>| {
            let (approve, mut paid) =
                (|| ctx.wait_for(fusee::Signal::<Approval>::new("approve")), String::new());
            let is_stored = async || ctx.step("null", async |_, _| Ok(()), &Some(None::<u8>)).await.is_ok();
            let was_stored = ctx.info().id == "values" && is_stored().await;
            for &to in &payees {
                let pay = move |_, _: u32| async move { Ok(format!("{} {to}, ", stringify!($age))) };
                paid += &ctx.step("pay", pay, &5).await?;
            }
            if payees.is_empty() {
                ctx.wait_for(fusee::Signal::<()>::new("go")).await?;
                approve().timeout(Duration::from_millis(1)).await?;
            }
            ctx.set_status("waiting");
            paid += &approve().await?.by;
            if ctx.info().id == "values" {
                paid += &format!(", {was_stored} {}", is_stored().await);
            }
            Ok(paid)
        });
        fusee::Config::new().dir($dir).command(Command::new($host)).workflow(script)
    }};
}

async fn leave_runs(dir: &str, host: &str) -> fusee::Result<()> {
    let engine = fusee::Engine::open(config!(old, dir, host)).await?;
    for (id, payees) in
        [("held", vec!['a', 'b']), ("open", vec!['a']), ("stale", vec![]), ("values", vec!['a'])]
    {
        let run = engine.start(fusee::Workflow::<_, String>::new("script"), id, &payees).await?;
        if payees.is_empty() {
            run.signal(fusee::Signal::new("approve"), &json!({"by": "stale", "via": "web"})).await?;
            run.signal(fusee::Signal::new("go"), &()).await?;
        }
        while run
            .describe()
            .await
            .map(|info| info.held.is_none() && info.status_text.unwrap_or_default().is_empty())?
        {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    Ok(engine.close().await?)
}

const SCRIPT: fusee::Workflow<Vec<char>, String> = fusee::Workflow::new("script");
const APPROVE: fusee::Signal<serde_json::Value> = fusee::Signal::new("approve");

async fn continue_runs(dir: &str, host: &str) -> fusee::Result<()> {
    // The run `values` passes a lossy value again. Release 0.4.0, which must compile this, lacks `diagnostic`.
    let config = config!(new, dir, host).setting("diagnostics", json!({"lossy-value": "warn"}));
    let engine = fusee::Engine::open(config).await?;
    for id in ["held", "open", "stale", "values"] {
        let run = engine.get(SCRIPT, id);
        run.signal(APPROVE, &json!({"by": "ann", "via": "web"})).await?;
        println!("{}", run.result().await?);
    }
    Ok(engine.close().await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let [_, action, dir, host] = Vec::from_iter(std::env::args()).try_into().unwrap();
    match &*action {
        "leave" => leave_runs(&dir, &host).await.unwrap(),
        _ => continue_runs(&dir, &host).await.unwrap(),
    }
}
