import { type Client, type StepContext, type StepOptions, signal, step, workflow } from "fusee";
import { notify } from "./services.js";

type Tags = { workflow: string | undefined; step: string; attempt: number };

/** Stands for the function of Sentry that reports an error. */
function capture(error: unknown, tags: Tags) {
  console.log(`${tags.workflow}/${tags.step}, attempt ${tags.attempt}: ${error}`);
}

function callBank(cents: number, s: StepContext) {
  if (s.attempt < 3) throw new Error("no answer");
  return `paid ${cents}`;
}

// begin from-temporal/reports
export function reportedStep<Input, Output>(
  name: string,
  code: (input: Input, s: StepContext) => Output | Promise<Output>,
  options: StepOptions = {},
) {
  const reported = async (input: Input, s: StepContext) => {
    try {
      return await code(input, s);
    } catch (error) {
      const isClosing = s.draining || s.cancelReason === "shutdown";
      if (!isClosing) capture(error, { workflow: s.workflow, step: name, attempt: s.attempt });
      throw error;
    }
  };
  return step<Input, Output>(name, reported, options);
}

const charge = reportedStep("charge", callBank, { retry: { attempts: 3, initial: "10s" } });

export const payment = workflow("payment", (ctx, cents: number) => ctx.step(charge, cents));
// end from-temporal/reports

// begin from-temporal/debounce
const changed = signal("changed");

export const debouncer = workflow("debouncer", async (ctx) => {
  let isDirty = false;
  ctx.onSignal(changed, () => {
    isDirty = true;
  });
  await ctx.sleep("0s"); // The handler gets the signal of the start here.
  let syncs = 0;
  while (isDirty) {
    isDirty = false;
    await ctx.sleep("1m");
    if (!isDirty) {
      await ctx.step(notify, "syncing");
      syncs++;
    }
  }
  return syncs;
});

export async function markChanged(engine: Client, id: string) {
  await engine.signalWithStart(debouncer, id, undefined, changed, undefined, { reuse: "allow" });
}
// end from-temporal/debounce

// begin from-temporal/fork
export const stop = signal("stop");

export const manager = workflow(
  "manager",
  async (ctx, day: number): Promise<number> => {
    const work = async () => {
      await ctx.step(notify, `day ${day}`);
      await ctx.sleep("1d");
      return day + 1;
    };
    const nextDay = await ctx.race(() => [work(), ctx.waitFor(stop)]);
    if (typeof nextDay !== "number") return day;
    return ctx.continueAsNew(nextDay);
  },
  { stopOnCancel: true },
);
// end from-temporal/fork

export const dropMirror = workflow("dropMirror", async (ctx, table: string) => {
  await ctx.sleep("1h");
  await ctx.step(notify, `dropping ${table}`);
  return `dropped ${table}`;
});

// begin from-temporal/another
export const deleted = signal("deleted");

export const mirror = workflow("mirror", async (ctx, table: string) => {
  await ctx.waitFor(deleted);
  return await ctx.child(dropMirror, `${ctx.id}-drop`, table);
});
// end from-temporal/another
