import { type Client, workflow } from "fusee";
import { notify } from "./services.js";

// begin schedules/time
export const summary = workflow("summary", async (ctx, region: string) => {
  const when = ctx.schedule?.scheduledAt ?? ctx.now();
  await ctx.step(notify, `sales in ${region} up to ${when.toISOString().slice(0, 10)}`);
});
// end schedules/time

export async function nightly(engine: Client) {
  // begin schedules/cron
  await engine.schedules.put("nightly", { cron: "30 2 * * *", tz: "Europe/Berlin" }, summary, "eu");
  // end schedules/cron
}

export async function hourly(engine: Client) {
  // begin schedules/interval
  await engine.schedules.put("hourly", { every: "1h" }, summary, "us", { overlap: "buffer_all" });
  // end schedules/interval
}

export async function trigger(engine: Client) {
  // begin schedules/trigger
  await engine.schedules.trigger("nightly");
  // end schedules/trigger
}

export async function backfill(engine: Client, first: Date, last: Date) {
  // begin schedules/backfill
  await engine.schedules.backfill("nightly", { start: first, end: last });
  // end schedules/backfill
}

export async function stop(engine: Client) {
  // begin schedules/stop
  await engine.schedules.pause("nightly");
  await engine.schedules.delete("hourly");
  // end schedules/stop
}
