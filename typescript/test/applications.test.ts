/** What applications do that come from other engines. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Engine, RetriesExhausted, registerError, signal, step, workflow } from "fusee";
import { simulate } from "fusee/testing";
import { causeOf, FUSEE, until } from "./support.js";

class Refused extends Error {
  constructor(readonly at: Date) {
    super("refused");
  }
}
registerError(Refused);

test("a step gets a caught error, which is the same on replay", async () => {
  const publish = step("publish", () => Promise.reject(new Refused(new Date(7))), {
    retry: { attempts: 2 },
  });
  const mark = step("mark", ({ error, count }: { error: unknown; count: bigint }) => {
    assert.ok(error instanceof RangeError && error.cause instanceof RetriesExhausted);
    const { cause } = error.cause;
    assert.ok(cause instanceof Refused);
    assert.match(String(cause.stack), /applications\.test/);
    return [error.stack, cause.at, count];
  });
  const post = workflow("post", (ctx, pool: string | undefined) =>
    ctx.step(publish).catch((cause) => {
      const error = new RangeError("not posted", { cause });
      return ctx.step(mark, { error, count: 2n }, { pool });
    }),
  );
  const returning = workflow("returning", async () => new RangeError("no"));

  await simulate(
    { workflows: [post, returning], seeds: 3, faults: { crash: 0.3 } },
    async (sim) => {
      await sim.serve({ pools: ["far"], steps: [mark] });
      for (const pool of [undefined, "far"]) {
        assert.deepEqual(await sim.run(post, pool ?? "near", pool), [
          "RangeError: not posted",
          new Date(7),
          2n,
        ]);
      }
      assert.equal(String(await sim.run(returning, "result")), "RangeError: no");
    },
  );
});

test("a run below format level 8 still refuses an error", async () => {
  const filter = `"$0" "$@" | sed -u -E 's/"format_level":[0-9]+/"format_level":7/'`;
  const mark = step("mark", (error: Error) => error.message);
  const post = workflow("post", async (ctx) => ctx.step(mark, new RangeError("no")));
  await using engine = await Engine.open({
    dir: ":memory:",
    workflows: [post],
    command: ["sh", "-c", filter, FUSEE],
  });

  assert.equal((await causeOf(engine.run(post, "a"))).name, "EncodeError");
});

test("a client starts a workflow by its name, with a signal that a new handler gets", async (t) => {
  const changed = signal("changed");
  const debounce = workflow("debounce", async (ctx, waits: boolean) => {
    let isDirty = false;
    ctx.onSignal(changed, () => {
      isDirty = true;
    });
    if (waits) await ctx.sleep("0s");
    return isDirty;
  });
  await using engine = await Engine.open({ dir: ":memory:", workflows: [debounce], strict: false });
  const { mock } = t.mock.method(console, "warn", () => {});

  assert.equal(await engine.run("debounce", "plain", true), false);
  for (const waits of [true, false]) {
    const run = await engine.signalWithStart("debounce", String(waits), waits, changed);
    assert.equal(await run.result(), waits);
  }
  assert.match(
    await until(() => mock.calls[0]?.arguments[0]),
    /only once the code waits.*await ctx.sleep\("0s"\)/,
  );
  await assert.rejects(engine.start("absent", "a"), { name: "UnknownWorkflow" });
});
