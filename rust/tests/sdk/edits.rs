//! The rows of the table in docs/guide/changing-code.md that deploys.rs does not have.

use crate::support::*;

const ADD: Update<i64, ()> = Update::new("add");
const ECHO: Workflow<bool, bool> = Workflow::new("echo");
const VERSIONED: Workflow<(), ()> = Workflow::new("versioned");

/// Returns a script that runs some code on both sides of the deploy, and returns both results.
macro_rules! before_and_after {
    (|$ctx:ident| $code:expr) => {
        script!(|$ctx| {
            let first = $code;
            await_deploy($ctx).await?;
            [first, $code]
        })
    };
}

async fn await_deploy(ctx: Ctx) -> Result<()> {
    mark(ctx, "arrive").await?;
    ctx.set_status("waiting");
    ctx.wait_for(POKE).await.map(drop)
}

fn steps(names: &'static str) -> Script {
    before_and_after!(|ctx| for name in names.split(' ') {
        mark(ctx, name).await?;
    })
}

fn updated(validator_fails: bool, handler_fails: bool) -> Script {
    script!(|ctx| {
        let added = Rc::new(Cell::new(0));
        let shared = added.clone();
        let fail_if = |fails| if fails { sold_out() } else { Ok(()) };
        ctx.on_validated_update(
            ADD,
            move |_| fail_if(validator_fails),
            async move |amount| fail_if(handler_fails).map(|()| shared.set(amount)),
        );
        await_deploy(ctx).await?;
        added.get()
    })
}

#[derive(Debug, Serialize, Deserialize)]
struct Order {
    item: String,
    #[serde(default)]
    count: u32,
}

/// Returns each edit's name, its old or new code, and the run's result or the reason of its hold.
fn edits(is_new: bool) -> Vec<(&'static str, Script, Value)> {
    let body = before_and_after!(|ctx| match is_new {
        false => ctx.step("work", echo, &1).await?,
        true => ctx.step("work", async |_, other: i32| Ok(-other), &1).attempts(3).timeout(HOUR).await?,
    });
    let between = before_and_after!(|ctx| ctx.step("work", echo, &2).await? * if is_new { 10 } else { 1 });
    let inputs = before_and_after!(|ctx| {
        [ctx.step("work", echo, &is_new).await?, ctx.child(ECHO, &ctx.uuid().to_string(), &is_new).await?]
    });
    let sleep = script!(|ctx| {
        let begun = ctx.sleep("", if is_new { Duration::from_millis(1) } else { HOUR }).start();
        await_deploy(ctx).await?;
        ctx.sleep("", Duration::from_millis(10)).await?;
        begun.is_finished()
    });
    let field = before_and_after!(|ctx| match is_new {
        false => ctx.step("load", echo, &json!({"item": "tea"})).await?,
        true => json!(ctx.step("load", echo, &Order { item: "tea".into(), count: 2 }).await?.count),
    });
    let handlers = script!(|ctx| {
        if is_new {
            ctx.on_signal(Signal::new("note"), async |()| Ok(()));
            ctx.on_update(ADD, async |_| Ok(()));
            ctx.on_query(Query::new("state"), |()| Ok(1));
        }
        await_deploy(ctx).await.map(|()| "done")?
    });
    let later = script!(|ctx| {
        await_deploy(ctx).await?;
        is_new && ctx.step("added", echo, &true).await?
    });
    let moved = before_and_after!(|ctx| {
        [ctx.step("work", echo, &is_new).await?, ctx.step("work", echo, &!is_new).await?]
    });
    let tasks = before_and_after!(|ctx| {
        let gets_own =
            async move |own| Ok(ctx.step("own", move |_, ()| async move { Ok(own) }, &()).await? == own);
        ctx.map([is_new, !is_new], 2, gets_own).await?
    });
    let steps_become = |names| steps(if is_new { names } else { "a b" });
    vec![
        ("a step's body, function and options", body, json!([1, -1])),
        ("the code between operations", between, json!([20, 20])),
        ("inputs", inputs, json!([[false, false], [true, true]])),
        ("the length of a sleep", sleep, json!(false)),
        ("a further field", field, json!([0, 2])),
        ("further handlers", handlers, json!("done")),
        ("a later step", later, json!(true)),
        ("an update's validator", updated(is_new, false), json!(5)),
        ("an update's handler", updated(false, is_new), json!("nondeterminism")),
        ("an added step", steps_become("a c b"), json!("nondeterminism")),
        ("a removed step", steps_become("b"), json!("nondeterminism")),
        ("reordered steps", steps_become("b a"), json!("nondeterminism")),
        ("a renamed step", steps_become("a c"), json!("nondeterminism")),
        ("a moved input", moved, json!("moved-input")),
        ("the order of tasks", tasks, json!([[false, false], [true, true]])),
    ]
}

async fn open_build(dir: &TempDir, is_new: bool) -> Result<Engine, Failure> {
    edits(is_new).into_iter().for_each(|(name, script, _)| deploy(name, script));
    let build = if is_new { "2" } else { "1" };
    let config = config()
        .workflow(ECHO.define(async |_, value| Ok(value)))
        .workflow(VERSIONED.define(async |ctx, ()| await_deploy(ctx).await).version(build));
    Engine::open(config.dir(&dir.0).setting("build", build)).await
}

async fn outcome(run: Run<Value>) -> Result<Value> {
    run.signal(POKE, &0).await?;
    let describe = async || run.describe().await.unwrap();
    eventually(async || describe().map(|info| info.held.is_some() || info.closed_at.is_some()).await).await;
    Ok(match describe().await.held {
        Some(reason) => reason.into(),
        None => run.result().await?,
    })
}

#[tokio::test]
async fn each_edit_has_the_effect_that_the_guide_states() -> Result<()> {
    let dir = TempDir::new();
    let old = open_build(&dir, false).await?;
    old.start(VERSIONED, "a removed version", &()).await?;
    for (name, ..) in edits(false) {
        let run = old.start(SCRIPT, name, &0).await?;
        eventually(async || run.describe().await.unwrap().status_text.is_some()).await;
        if name.contains("update") {
            run.update(ADD, &5).await?;
        }
    }
    old.close().await?;

    let new = open_build(&dir, true).await?;
    assert_eq!(outcome(new.get(SCRIPT, "a removed version")).await?, "no-code");
    for (name, _, expected) in edits(true) {
        assert_eq!(outcome(new.get(SCRIPT, name)).await?, expected, "{name}");
    }
    Ok(new.close().await?)
}
