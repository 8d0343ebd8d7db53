/** Two fleets in TypeScript and one in Python share a server. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Engine, remoteWorkflow, signal, step, UnknownWorkflow, workflow } from "fusee";
import { FUSEE, Program, ROOT, temporaryDirectory, until } from "./support.js";

const factor = signal<number>("factor");
const middle = remoteWorkflow<number, number>("middle");
const leaf = workflow("leaf", async (_, amount: number) => amount + 1, { version: "2" });
const top = workflow("top", async (ctx, number: number) => {
  const child = ctx.child(middle, `middle-of-${ctx.id}`, number);
  await child.signal(factor, 10);
  return [
    await child,
    await ctx.child(remoteWorkflow<number, number>("leaf"), `leaf-of-${ctx.id}`, number),
  ];
});

type Reminder = { at: Date; text: string; note?: string | undefined };
const reminder: Reminder = { at: new Date("2031-05-06T07:08:09Z"), text: "tea", note: undefined };
const remind = remoteWorkflow<Reminder, string>("remind");
const notify = workflow("notify", async (_, about: { at: string }) => {
  assert.match(about.at, /^2031-05-06T07:08:09/);
});
const planner = workflow("planner", (ctx) => ctx.child(remind, "planned", reminder));

test("fleets call each other by name", async (t) => {
  const data = join(temporaryDirectory(t), "data");
  const dir = `fusee+unix://${data}/server.sock`;
  new Program(t, FUSEE, ["server", "--dir", data]);
  const python = [`FUSEE_DIR=${dir}`, "FUSEE_FLEET=python", FUSEE, "run", "python_fleet:WORKFLOWS"];
  new Program(t, "env", python, fileURLToPath(new URL("conformance", ROOT)));
  const settings = (fleet: string) => ({ fleet, wait: "ready" }) as const;
  await using _tops = await Engine.open({
    dir,
    workflows: [top, planner],
    settings: settings("tops"),
  });
  await using _leaves = await Engine.open({
    dir,
    workflows: [leaf, notify],
    settings: settings("leaves"),
  });
  await using client = await Engine.open({ dir, settings: { wait: "ready" } });

  // Until the fleet in Python has joined, nobody knows its workflows.
  const direct = await until(() =>
    client.start(middle, "direct", 1).catch((error) => {
      assert.ok(error instanceof UnknownWorkflow, error);
      return undefined;
    }),
  );
  await direct.signal(factor, 3);
  assert.equal(await direct.result(), 6);
  assert.deepEqual(await client.run(remoteWorkflow<number, number[]>("top"), "a", 4), [50, 5]);

  // Several arguments, a date, an `undefined` field, and a result that is `undefined`.
  assert.equal(await client.run(remind, "asked", reminder), "tea in 2031, no note");
  assert.equal(await client.run(planner, "planner"), "tea in 2031, no note");

  // Python cannot read `undefined`, so it gets no such field.
  const describe = step("describe", (name: string) => ({ name, colour: undefined }));
  await client.serve({ pools: ["shared"], steps: [describe] });
  const catalogue = remoteWorkflow<string, string>("catalogue");
  assert.equal(await client.run(catalogue, "tea", "tea"), "{'name': 'tea'}");
});
