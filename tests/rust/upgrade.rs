//! Leaves runs with a release, and continues them with this checkout. `slow_checks.py` builds it.

use serde_json::json;
use std::process::Command;
use std::time::Duration;

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Approval {
    by: String,
    note: Option<String>,
}

/// Defines the workflow for an SDK. The body of its step differs between the two.
macro_rules! config {
    ($sdk:ident, $dir:expr, $host:expr) => {{
        let script = $sdk::Workflow::new("script").define(async |ctx: $sdk::Ctx, payees: Vec<char>| {
            let (approve, mut paid) = (|| ctx.wait_for($sdk::Signal::<Approval>::new("approve")), String::new());
            let is_stored = async || ctx.step("null", async |_, _| Ok(()), &Some(None::<u8>)).await.is_ok();
            let was_stored = ctx.info().id == "values" && is_stored().await;
            for &to in &payees {
                let pay = move |_, _: u32| async move { Ok(format!("{} {to}, ", stringify!($sdk))) };
                paid += &ctx.step("pay", pay, &5).await?;
            }
            if payees.is_empty() {
                ctx.wait_for($sdk::Signal::<()>::new("go")).await?;
                approve().timeout(Duration::from_millis(1)).await?;
            }
            ctx.set_status("waiting");
            paid += &approve().await?.by;
            if ctx.info().id == "values" {
                paid += &format!(", {was_stored} {}", is_stored().await);
            }
            Ok(paid)
        });
        $sdk::Config::new().dir($dir).command(Command::new($host)).workflow(script)
    }};
}

async fn leave_runs(dir: &str, host: &str) -> old::Result<()> {
    let engine = old::Engine::open(config!(old, dir, host)).await?;
    for (id, payees) in [("held", vec!['a', 'b']), ("open", vec!['a']), ("stale", vec![]), ("values", vec!['a'])] {
        let run = engine.start(old::Workflow::<_, String>::new("script"), id, &payees).await?;
        if payees.is_empty() {
            run.signal(old::Signal::new("approve"), &json!({"by": "stale", "via": "web"})).await?;
            run.signal(old::Signal::new("go"), &()).await?;
        }
        while run.describe().await.map(|info| info.held.is_none() && info.status_text.unwrap_or_default().is_empty())? {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    Ok(engine.close().await?)
}

const SCRIPT: new::Workflow<Vec<char>, String> = new::Workflow::new("script");
const APPROVE: new::Signal<serde_json::Value> = new::Signal::new("approve");

async fn continue_runs(dir: &str, host: &str) -> new::Result<()> {
    let engine = new::Engine::open(config!(new, dir, host)).await?;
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
