use crate::services::notify;
use fusee::options::{Calendar, Overlap};
use fusee::{Client, Ctx, Result, Timestamp, Workflow};
use std::time::{Duration, SystemTime};

pub const SUMMARY: Workflow<String, ()> = Workflow::new("summary");

// begin schedules/time
pub async fn summary(ctx: Ctx, region: String) -> Result<()> {
    let when = ctx.info().schedule.map_or_else(|| ctx.now(), |schedule| schedule.scheduled_at);
    let date = &Timestamp(when).to_string()[..10]; // in UTC
    ctx.step("notify", notify, &format!("sales in {region} up to {date}")).await
}
// end schedules/time

pub async fn nightly(client: &Client) -> Result<()> {
    // begin schedules/cron
    let when = Calendar::cron("30 2 * * *").tz("Europe/Berlin");
    client.schedules().put("nightly", when, SUMMARY, &"eu".into()).await?;
    // end schedules/cron
    Ok(())
}

pub async fn hourly(client: &Client) -> Result<()> {
    // begin schedules/interval
    client
        .schedules()
        .put("hourly", Calendar::every(Duration::from_hours(1)), SUMMARY, &"us".into())
        .overlap(Overlap::BufferAll)
        .await?;
    // end schedules/interval
    Ok(())
}

pub async fn trigger(client: &Client) -> Result<()> {
    // begin schedules/trigger
    client.schedules().trigger("nightly").await?;
    // end schedules/trigger
    Ok(())
}

pub async fn backfill(client: &Client, first: SystemTime, last: SystemTime) -> Result<()> {
    // begin schedules/backfill
    client.schedules().backfill("nightly", first, last).await?;
    // end schedules/backfill
    Ok(())
}

pub async fn stop(client: &Client) -> Result<()> {
    // begin schedules/stop
    client.schedules().pause("nightly", "stocktaking").await?;
    client.schedules().delete("hourly", "no longer needed").await?;
    // end schedules/stop
    Ok(())
}
