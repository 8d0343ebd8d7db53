//! The headers and the repeats of a schedule, and code that reads its own search attributes.

use crate::support::*;

#[tokio::test]
async fn a_schedule_gives_its_headers_to_a_backfill_and_to_its_repeat() -> Result<()> {
    let engine = Engine::open(config()).await?;
    let (schedules, day) = (engine.schedules(), UNIX_EPOCH + 24 * 20_000 * HOUR);
    deploy("export", script!(|ctx| ctx.info().headers));
    let put = schedules.put("export", Calendar::every(24 * HOUR), SCRIPT, &0);
    put.header("tenant", "acme").paused(true).await?;

    for (repeat, accepted) in [(false, 1), (false, 0), (true, 1)] {
        assert_eq!(schedules.backfill("export", day, day).repeat(repeat).await?.accepted, accepted);
    }

    eventually(async || schedules.describe("export").await.unwrap().started == 2).await;
    for id in ["export@2024-10-04T00:00:00Z", "export@2024-10-04T00:00:00Z-repeat-1"] {
        assert_eq!(engine.get(SCRIPT, id).result().await?, json!({"tenant": "acme"}));
    }
    Ok(engine.close().await?)
}

fn staged(stage: &'static str, reads: &Arc<Mutex<Vec<Value>>>) -> Script {
    let reads = reads.clone();
    Arc::new(move |ctx, _| {
        let reads = reads.clone();
        async move {
            let first = ctx.get_search::<String>("Stage");
            ctx.set_search([
                ("Stage", stage.into()),
                ("Due", (UNIX_EPOCH + Duration::from_nanos(2500)).into()),
                ("Tags", vec!["a"].into()),
                ("Total", 1e21.into()),
                ("Paid", SearchValue::none()),
            ]);
            let values = ["Stage", "Tags", "Total", "Paid"].map(|name| ctx.get_search::<Value>(name));
            reads.lock().unwrap().push(json!([first, values, ctx.get_search::<Timestamp>("Due")]));
            ctx.wait_for(POKE).await?;
            ctx.set_search([("Stage", "done".into())]);
            Ok(json!(ctx.get_search::<String>("Stage")))
        }
        .boxed_local()
    })
}

#[tokio::test]
async fn a_replay_reads_the_recorded_search_attributes() -> Result<()> {
    let (dir, reads) = (TempDir::new(), Arc::default());
    let first = Engine::open(config().dir(&dir.0)).await?;
    let run = start(&first, staged("packed", &reads)).search("Stage", "new").search("Paid", false).await?;
    eventually(async || !run.describe().await.unwrap().pending.is_empty()).await;
    first.close().await?;

    deploy(run.id(), staged("boxed", &reads));
    let second = Engine::open(config().dir(&dir.0)).await?;
    let run = second.get(SCRIPT, run.id());
    run.signal(POKE, &1).await?;

    assert_eq!(run.result().await?, "done");
    let due = Timestamp(UNIX_EPOCH + Duration::from_micros(3));
    let expected = json!(["new", ["packed", ["a"], 1e21, null], due]);
    let seen = reads.lock().unwrap().clone();
    assert!(seen.len() >= 2 && seen.iter().all(|read| *read == expected), "{seen:?}");
    Ok(second.close().await?)
}

#[tokio::test]
async fn a_search_attribute_of_another_type_holds_the_run() -> Result<()> {
    let engine = Engine::open(config()).await?;
    let run = start(&engine, script!(|ctx| ctx.get_search::<i64>("Stage"))).search("Stage", "new").await?;

    assert_has(held_text(&run).await, &["the search attribute \"Stage\" as another type"]);
    Ok(engine.close().await?)
}
