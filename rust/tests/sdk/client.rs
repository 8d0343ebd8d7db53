//! The calls of a client. The module `http` runs the same checks over the network.

use crate::support::*;

pub const COUNTER: Workflow<i64, i64> = Workflow::new("counter");
const ADD: Update<i64, i64> = Update::new("add");
const TOTAL: Query<(), i64> = Query::new("total");

async fn counter(ctx: Ctx, total: i64) -> Result<i64> {
    let total = Rc::new(Cell::new(total));
    let (shown, changed) = (total.clone(), total.clone());
    ctx.on_query(TOTAL, move |()| Ok(shown.get()));
    let validate =
        |more: &i64| if *more < 0 { Err(Error::new("Declined", "no").with_data(more)) } else { Ok(()) };
    ctx.on_validated_update(ADD, validate, async move |more| {
        changed.update(|total| total + more);
        if more == 0 { sold_out() } else { Ok(changed.get()) }
    });
    Ok(ctx.wait_for(POKE).await? + total.get())
}

pub fn counter_config() -> Config {
    config()
        .workflow(COUNTER.define(counter).retention(None))
        .queue(Queue::new("jobs").concurrency(1))
        .limit(Limit::new("bank", 2))
}

#[tokio::test]
async fn every_call_works_through_the_host() -> Result<()> {
    check(&*Engine::open(counter_config()).await?).await
}

pub async fn check(client: &Client) -> Result<()> {
    tokio::spawn(messages(client.clone())).await??; // The futures of calls are `Send`.
    control(client).await?;
    streams(client).await?;
    bounds(client).await?;
    schedules(client).await
}

async fn messages(client: Client) -> Result<()> {
    const BIG: i64 = 1 << 62;
    let start = |input| client.start(COUNTER, "a/../ü?#%", &input);
    let (run, total) = start(BIG).request_id("r").with_update(ADD, &1).await?;
    assert_eq!(
        [total, run.update(ADD, &2).id("u").await?, run.update(ADD, &2).id("u").await?],
        [1, 3, 3].map(|sum| BIG + sum)
    );
    assert_is(run.update(ADD, &9).id("u").await, &[kind::INPUT_DIFFERS]);
    assert_is(start(BIG).request_id("r").with_update(ADD, &9).await, &[kind::INPUT_DIFFERS]);
    assert_eq!(run.get_update(ADD, "u").result().await?, run.query(TOTAL, &()).await?);
    assert_is(run.update(ADD, &0).await, &[kind::UPDATE_FAILED, "SoldOut"]);
    assert_eq!(run.update(ADD, &-4).await.unwrap_err().data("Declined")?, Some(-4));
    assert_is(run.update::<_, ()>(Update::new("add"), &true).await, &[kind::UPDATE_REJECTED]);
    assert_is(client.start::<_, ()>(Workflow::new("counter"), "bad", &true).await, &[kind::PAYLOAD_MISMATCH]);
    run.signal(Signal::new("other"), &1).id("s").await?;
    assert_is(run.signal(POKE, &1).id("s").await, &[kind::INPUT_DIFFERS]);
    assert_is(run.signal(POKE, &1).id("").await, &[kind::VALUE]);
    assert!(tokio::time::timeout(Duration::from_millis(20), run.result()).await.is_err());
    assert_eq!(start(0).with_signal(POKE, &4).await?.result().await?, BIG + 7);
    Ok(())
}

async fn control(client: &Client) -> Result<()> {
    let start = client.start(COUNTER, "controlled", &1).memo("for", "Ada");
    let run = start.search("Team", "a&b").search("Due", UNIX_EPOCH + 48 * HOUR).await?;
    run.query(TOTAL, &()).await?;
    run.pause("why").await?;
    let info = run.describe().await?;
    assert!(info.paused && info.memo["for"] == "Ada" && info.started_at.0 > SystemTime::now() - HOUR);
    let query = "Team = 'a&b' AND Due > '1970-01-02T00:00:00Z'";
    eventually(async || client.count(query).await.unwrap() == 1).await;
    let mut list = client.list(query);
    assert_eq!(list.next().await?.unwrap().id, run.tree().await?.branches[0].id);
    assert_eq!(list.next().await?, None);
    run.resume("").await?;
    run.terminate("enough").await?;
    assert_is(run.result().await, &[kind::WORKFLOW_TERMINATED]);
    run.reset(1).new_id("fork").await?;
    assert_eq!(client.get(COUNTER, "fork").describe().await?.status, report::RunStatus::Running);
    client.get(COUNTER, run.id()).delete("").await?;
    assert_is(run.describe().await, &[kind::RUN_NOT_FOUND]);
    Ok(())
}

async fn streams(client: &Client) -> Result<()> {
    let seen: &tokio::sync::Notify = Box::leak(Box::default());
    let count = move |step: Step, ()| async move {
        step.write(ITEMS, &step.attempt()).await?;
        step.write(ITEMS, &(10 * step.attempt())).await?;
        if step.attempt() == 1 { seen.notified().map(|()| sold_out()).await } else { Ok(()) }
    };
    let script = script!(|ctx| {
        ctx.write(ITEMS, &0);
        ctx.step("count", count, &()).retry(Retry::new(2).initial(Duration::from_millis(1))).await?
    });
    let run = start(client, script).await?;
    let (mut reader, mut kept) = (run.read(ITEMS, 0), Vec::new());
    while let Some(entry) = reader.next().await? {
        kept.retain(|earlier| !entry.voids(earlier));
        if entry.item == Some(10) {
            seen.notify_one();
        }
        kept.push(entry);
    }
    assert_eq!(Vec::from_iter(kept.iter().filter_map(|entry| entry.item)), [0, 2, 20]);
    assert_eq!(run.latest(ITEMS).await?, 20);
    assert_is(client.get(SCRIPT, "nobody").read(ITEMS, 0).next().await, &[kind::RUN_NOT_FOUND]);
    Ok(())
}

async fn bounds(client: &Client) -> Result<()> {
    let (queues, limits) = (client.queues(), client.limits());
    queues.set("jobs").concurrency(5).await?;
    limits.set("bank", 6).await?;
    assert_eq!((queues.list().await?[0].concurrency, limits.list().await?[0].size), (Some(5), 6));
    queues.reset("jobs", "").await?;
    limits.reset("bank", "").await?;
    assert_eq!((queues.list().await?[0].concurrency, limits.list().await?[0].size), (Some(1), 2));
    Ok(())
}

async fn schedules(client: &Client) -> Result<()> {
    let midnight = |day: u32| UNIX_EPOCH + (24 * day + 5) * HOUR; // In Lima.
    let (schedules, when) = (client.schedules(), Calendar::cron("0 0 * * *").tz("America/Lima"));
    deploy(
        "daily",
        script!(|ctx| ctx.info().schedule.map(|start| (
            start.name,
            start.offset,
            Timestamp(start.scheduled_at)
        ))),
    );
    schedules.put("daily", when, SCRIPT, &1).skip(Calendar::at([midnight(20_000)])).await?;
    assert_eq!(schedules.backfill("daily", midnight(20_000), midnight(20_001)).await?.accepted, 1);
    eventually(async || schedules.describe("daily").await.unwrap().started > 0).await;
    let result = client.get(SCRIPT, "daily@2024-10-05T05:00:00Z").result().await?;
    assert_eq!(result, json!(["daily", -18_000, "2024-10-05T05:00:00Z"]));
    schedules.pause("daily", "").await?;
    assert!(schedules.list().await?[0].is_paused);
    schedules.resume("daily", "").await?;
    Ok(schedules.delete("daily", "").await?)
}
