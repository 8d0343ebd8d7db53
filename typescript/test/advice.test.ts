/** The errors and the log of a host give no advice about Python. */

import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Engine, signal, workflow } from "fusee";
import { FUSEE, pending, temporaryDirectory, until } from "./support.js";

const PYTHON =
  /[Pp]ython|Traceback|\.py\b|timedelta|\b(None|True|Any)\b|\w=[[.]|\.options\(|@work|Retry\(|ctx\.\w+_/;

const [go, broken] = [signal("go"), signal("broken")];
let stepName = "charge";
const order = workflow("order", async (ctx) => {
  ctx.onSignal(broken, () => JSON.parse("{"));
  await ctx.step(stepName, () => 1);
  await ctx.waitFor(go);
});
const unknown = workflow("unknown", async () => {});
const mistaken = workflow("mistaken", async (ctx) => {
  const calls = [
    () => ctx.sleep("soon"),
    () => ctx.step("a", () => 1, { retry: { attempts: 0 } }),
    () => ctx.child(unknown, "child"),
  ];
  const texts: string[] = [];
  for (const call of calls) texts.push(await call().then(() => "", String));
  return texts;
});

test("common mistakes get advice without Python", async (t) => {
  const dir = temporaryDirectory(t);
  const [log, key] = [join(dir, "log"), join(dir, "key")];
  writeFileSync(key, "ab".repeat(32), { mode: 0o600 });
  const command = ["sh", "-c", `exec "$@" 2>>'${log}'`, "sh", FUSEE];
  const open = async (settings: Record<string, unknown>) => {
    const workflows = [order, mistaken];
    const engine = await Engine.open({ dir: join(dir, "data"), workflows, command, settings });
    t.after(() => engine.close());
    return engine;
  };
  for (const level of ["warn", "error"] as const) {
    t.mock.method(console, level, (text: string) => appendFileSync(log, `${text}\n`));
  }
  const texts: string[] = [];
  const refused = async (call: Promise<unknown>, name: string) => {
    const error = (await call.catch((thrown) => thrown)) as Error;
    assert.equal(error.name, name);
    texts.push(error.message);
  };

  let engine = await open({});
  texts.push(...(await engine.run(mistaken, "mistaken")));
  const run = await engine.start(order, "a");
  await pending(run, "go");
  await run.signal(broken);
  texts.push((await run.signal(signal("og"))).warning ?? "");
  await refused(engine.start(unknown, "b"), "UnknownWorkflow");
  await refused(engine.start(order, "a"), "AlreadyRunning");
  await refused(engine.start(mistaken, "mistaken"), "AlreadyFinished");
  await refused(engine.start(order, "b", undefined, { queue: "mail" }), "UnknownQueue");
  await refused(engine.start(order, "b", undefined, { priority: 1 }), "UnknownQueue");
  await refused(engine.limits.set("mail", { size: 1 }), "UnknownLimit");
  await refused(engine.schedules.put("s", { every: "1h" }, unknown), "UnknownWorkflow");
  await refused(run.reset({ to: 1 }), "ResetNotConfirmed");
  await engine.close();

  stepName = "pay";
  engine = await open({});
  await engine.get("a").signal(go);
  await until(async () => (await engine.get("a").describe()).held);
  await engine.close();

  engine = await open({ encryption_key_file: key });
  await engine.run(mistaken, "encrypted");
  await engine.close();
  engine = await open({});
  await refused(engine.run(mistaken, "c"), "KeyMissing");
  await engine.close();

  const logged = readFileSync(log, "utf8");
  assert.match(logged, /the handler of signal broken failed.*\n *SyntaxError/);
  assert.match(logged, /was the step renamed/);
  for (const text of [...texts, logged]) {
    assert.ok(text);
    assert.doesNotMatch(text, PYTHON);
  }
});
