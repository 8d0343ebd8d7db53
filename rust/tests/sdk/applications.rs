//! What applications do that come from other engines. Each message names the line to write.

use crate::support::*;

const OTHER: Workflow<i64, Value> = Workflow::new("other");
const CHANGED: Signal<()> = Signal::new("changed");

#[tokio::test]
async fn the_messages_name_the_line_to_write() -> Result<()> {
    let engine =
        Engine::open(config().strict(false).workflow(OTHER.define(async |_: Ctx, _| Ok(json!("other")))))
            .await?;

    let run = start(&engine, script!(|ctx| ctx.continue_as_new(OTHER, &1).await?)).await?;
    assert_has(held_text(&run).await, &["only as its own", "ctx.child(OTHER,"]);
    let script = script!(|ctx| ctx.child(OTHER, &format!("{}-next", ctx.info().id), &1).await?);
    assert_eq!(result_of(&engine, script).await?, "other");

    let run = start(&engine, script!(|ctx| ctx.spawn(ctx.continue_as_new(SCRIPT, &1)).await?)).await?;
    assert_has(held_text(&run).await, &["in a task", "ctx.continue_as_new(FLOW, &task.await?).await"]);
    let script = script!(|ctx, round| {
        let task = ctx.spawn(async move { Ok(round + 1) });
        if round == 0 { ctx.continue_as_new(SCRIPT, &task.await?).await? } else { json!(task.await?) }
    });
    assert_eq!(result_of(&engine, script).await?, 2);

    for waits in [true, false] {
        let script = script!(|ctx| {
            let is_dirty = Rc::new(Cell::new(false));
            let flag = is_dirty.clone();
            ctx.on_signal(CHANGED, async move |()| {
                flag.set(true);
                Ok(())
            });
            if waits {
                ctx.sleep("", Duration::ZERO).await?;
            }
            is_dirty.get()
        });
        let run = start(&engine, script).with_signal(CHANGED, &()).await?;
        assert_eq!(run.result().await?, waits);
        if !waits {
            eventually(async || logged(&run, "Duration::ZERO") == 1).await;
        }
    }
    Ok(engine.close().await?)
}
