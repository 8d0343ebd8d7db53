//! Two fleets in Rust and one in Python share a server.

use crate::support::*;
use std::collections::BTreeMap;

const TOP: Workflow<i64, [i64; 2]> = Workflow::new("top");
const LEAF: Workflow<i64, i64> = Workflow::new("leaf");
const MIDDLE: Workflow<i64, i64> = Workflow::new("middle");
const CATALOGUE: Workflow<String, String> = Workflow::new("catalogue");
const FACTOR: Signal<i64> = Signal::new("factor");
const DESCRIBE: RemoteStep<String, BTreeMap<String, String>> = RemoteStep::new("shared", "describe");

async fn top(ctx: Ctx, number: i64) -> Result<[i64; 2]> {
    let child = ctx.child(MIDDLE, "middle", &number);
    child.signal(FACTOR, &10).await?;
    Ok([child.await?, ctx.child(LEAF, "leaf", &number).await?])
}

#[tokio::test]
async fn fleets_call_each_other_by_name() -> Result<()> {
    let dir = TempDir::new();
    let url = format!("fusee+unix://{}/server.sock", dir.0);
    let mut server = fusee(&["server", "--dir", &dir.0, "--log-level", "warning"]).spawn()?;
    let _server = OnDrop(move || _ = (server.kill(), server.wait()));
    let mut python = fusee(&["run", "python_fleet:WORKFLOWS", "--log-level", "warning"])
        .current_dir("../conformance")
        .envs([("FUSEE_DIR", &*url), ("FUSEE_FLEET", "python")])
        .spawn()?;
    let _python = OnDrop(move || _ = (python.kill(), python.wait()));
    let member = || Config::new().dir(&url).setting("wait", "ready").turn_timeout(Duration::MAX);
    let leaf = LEAF.define(async |_: Ctx, amount| Ok(amount + 1));
    let (_leaves, _tops, client) = tokio::try_join!(
        Engine::open(member().setting("fleet", "leaves").workflow(leaf)),
        Engine::open(member().setting("fleet", "tops").workflow(TOP.define(top))),
        Engine::open(member()),
    )?;

    // Until the fleet in Python has joined, nobody knows its workflows.
    let is_unknown = |error: Failure| error.is(kind::UNKNOWN_WORKFLOW);
    eventually(async || !client.start(MIDDLE, "direct", &1).await.is_err_and(is_unknown)).await;
    let direct = client.get(MIDDLE, "direct");
    direct.signal(FACTOR, &3).await?;
    assert_eq!(direct.result().await?, 6);
    assert_eq!(client.start(TOP, "top", &4).await?.result().await?, [50, 5]);

    let describe = async |_: Step, name| Ok(BTreeMap::from([("name".to_owned(), name)]));
    client.serve(Serving::pools(["shared"]).step(DESCRIBE, describe)).await?;
    assert_eq!(client.start(CATALOGUE, "tea", &"tea".into()).await?.result().await?, "{'name': 'tea'}");
    Ok(())
}
