/** Kills, signals, changed code, and hosts that cannot be started. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import {
  ConfigError,
  DirectoryLocked,
  Engine,
  EngineStopped,
  type StepContext,
  signal,
  step,
  workflow,
} from "fusee";
import { replay } from "fusee/testing";
import { FUSEE, Program, pending, ROOT, temporaryDirectory, until } from "./support.js";

const execute = promisify(execFile);
const shop = (t: TestContext, dir: string, mode: string) =>
  new Program(t, process.execPath, [fileURLToPath(new URL("shop.js", import.meta.url)), dir, mode]);

/** A process that nobody has reaped counts as ended. */
async function hasEnded(pid: string): Promise<boolean> {
  const { stdout } = await execute("ps", ["-o", "stat=", "-p", pid]).catch((error) => {
    if (error.code !== 1) throw error;
    return { stdout: "Z" };
  });
  return stdout.trim().startsWith("Z");
}

test("a run survives SIGKILL and SIGTERM with the same key, values and order", async (t) => {
  const dir = temporaryDirectory(t);
  const killed = shop(t, dir, "start");
  const [key, host] = [await killed.line("charging "), await killed.line("host ")];
  killed.child.kill("SIGKILL");
  await until(() => hasEnded(host));

  const drained = shop(t, dir, "drain");
  assert.equal(await drained.line("charging "), key);
  assert.equal(await drained.line("seen "), await killed.line("seen "));
  assert.deepEqual(
    drained.lines.filter((line) => line.startsWith("ran ")),
    [],
  );
  const secondHost = await drained.line("host ");
  drained.child.kill("SIGTERM");
  assert.deepEqual(await drained.ended, [null, "SIGTERM"]);
  assert.ok(drained.lines.includes("drained") && (await hasEnded(secondHost)));

  // The charge has finished in the drain. The step that has seen `closing` runs again.
  const resumed = shop(t, dir, "resume");
  assert.deepEqual(await resumed.ended, [0, null]);
  assert.deepEqual(resumed.lines.map((line) => line.split(" ")[0]).sort(), [
    "host",
    "seen",
    "watching",
  ]);
});

test("SIGTERM ends the first process of a container after its drain", async (t) => {
  const isolated = ["--map-root-user", "--pid", "--fork", "--kill-child"];
  try {
    await execute("unshare", [...isolated, "true"]);
  } catch {
    return t.skip("needs unshare, and the right to create a PID namespace");
  }
  const file = fileURLToPath(new URL("shop.js", import.meta.url));
  const command = [process.execPath, file, temporaryDirectory(t), "drain"];
  const container = new Program(t, "unshare", [...isolated, ...command]);
  await container.line("charging ");
  await container.line("watching");
  const { stdout } = await execute("ps", ["-o", "pid=", "--ppid", `${container.child.pid}`]);

  process.kill(Number(stdout), "SIGTERM");

  assert.deepEqual(await container.ended, [143, null]);
  assert.ok(container.lines.includes("drained"));
});

test("the host's death fails calls and stops steps; changed code is held, and a patch is not", async (t) => {
  const dir = join(temporaryDirectory(t), "data");
  const go = signal("go");
  const version = (name: string, isChanged: boolean, isPatched = false) =>
    workflow(name, async (ctx) => {
      const isNew = isPatched ? ctx.patched("new") : isChanged;
      await ctx.step(isNew ? "new" : "old", () => 1);
      await ctx.waitFor(go);
      return isNew;
    });
  let aborted: Promise<unknown> | undefined;
  const busy = workflow("busy", (ctx) =>
    ctx.step("busy", async (s) => {
      aborted ??= once(s.signal, "abort");
      await aborted;
    }),
  );
  const [changed, patched] = [version("changed", false), version("patched", false)];
  const first = await Engine.open({ dir, workflows: [changed, patched, busy] });
  t.after(() => first.close());
  await assert.rejects(Engine.open({ dir, workflows: [] }), DirectoryLocked);
  for (const one of [changed, patched]) await pending(await first.start(one, one.name), "go");
  const result = (await first.start(busy, "busy")).result();
  await until(() => aborted !== undefined);
  process.kill(first.hostPid, "SIGKILL");
  await assert.rejects(result, { name: "EngineStopped", message: /SIGKILL/ });
  await assert.rejects(first.stopped, EngineStopped);
  await assert.rejects(first.count(), EngineStopped);
  await aborted;

  const workflows = [version("changed", true), version("patched", false, true)];
  const second = await Engine.open({ dir, workflows: [...workflows, busy] });
  t.after(() => second.close());
  await second.get("busy").result();
  await second.start(patched, "fresh");
  for (const id of ["changed", "patched", "fresh"]) await second.get(id).signal(go);
  assert.deepEqual(
    [await second.get("patched").result(), await second.get("fresh").result()],
    [false, true],
  );
  assert.match(
    await until(async () => (await second.get("changed").describe()).heldText),
    /processes\.test\.js:\d+/,
  );
  await second.close();
  assert.equal(process.listenerCount("SIGTERM"), 0);

  const exported = `${dir}-export`;
  await execute(FUSEE, ["export", "--dir", dir, exported]);
  const report = await replay(exported, { workflows });
  assert.deepEqual(
    [report.same, Object.keys(report.different), report.withoutCode],
    [2, ["changed/1"], ["busy/1"]],
  );
});

test("a moved input holds its run until an operator accepts it", async (t) => {
  const dir = join(temporaryDirectory(t), "data");
  const go = signal("go");
  const paid: string[] = [];
  const pay = step("pay", (account: string) => paid.push(account));
  const payroll = (first: string, second: string) =>
    workflow("payroll", async (ctx) => {
      await ctx.step(pay, first);
      await ctx.waitFor(go);
      await ctx.step(pay, second);
    });
  const before = payroll("north", "south");
  const first = await Engine.open({ dir, workflows: [before] });
  t.after(() => first.close());
  await first.start(before, "june");
  await until(() => paid.length);
  await first.close();

  const workflows = [payroll("south", "north")];
  const report = await replay(dir, { workflows });
  assert.deepEqual([report.same, Object.keys(report.changedInputs)], [1, ["june/1"]]);

  const second = await Engine.open({ dir, workflows });
  t.after(() => second.close());
  const run = second.get("june");
  await run.signal(go);
  assert.match(
    await until(async () => (await run.describe()).heldText),
    /step 'pay' at position 1 but the code passes it at position 3/,
  );
  assert.deepEqual(paid, ["north"]);
  await run.retry("it is intended", { acceptInputs: true });
  await run.result();
  assert.deepEqual(paid, ["north", "north"]);
});

test("a missing host gives the install command, and another protocol names both versions", async () => {
  const open = (command: string | string[]) =>
    Engine.open({ dir: ":memory:", workflows: [], command });
  await assert.rejects(
    open("/nowhere/fusee"),
    (error) => error instanceof ConfigError && /pip install/.test(error.message),
  );
  const withoutWeb = "import sys, fusee.cli.start as s; sys.modules['starlette'] = None; s.main()";
  await assert.rejects(open([join(dirname(FUSEE), "python"), "-c", withoutWeb]), {
    name: "ConfigError",
    message: /`fusee host` needs .* pip install '\.\[web\]'/,
  });
  const newer =
    'console.log(JSON.stringify({ type: "hello", protocol: 2, version: "9" })); process.stdin.resume()';
  await assert.rejects(open([process.execPath, "-e", newer]), /Fusee 9 does not fit/);
  const older = ["sh", "-c", `"$0" "$@" | sed -u '1s/,"zones"//'`, FUSEE];
  await assert.rejects(open(older), { name: "ConfigError", message: /upgrade the host/ });
  await assert.rejects(
    open([process.execPath, "-e", 'console.error("no luck"); process.exitCode = 3']),
    /code 3.*\nno luck/,
  );
});

const SCHEMA = JSON.parse(readFileSync(new URL("protocol/host.schema.json", ROOT), "utf8"));
const HELLO = JSON.stringify({ type: "hello", protocol: 1, features: SCHEMA["x-features"] });

test("an attempt that has waited past the engine's right to act does not begin", async () => {
  // A real host cannot be made to send such an attempt at will, so a script plays the host.
  const host = `
    const send = (message) => console.log(JSON.stringify(message));
    const event = { type: "begin", id: "a", ordinal: 1, workflow: "late", version: "1" };
    send(${HELLO});
    require("node:readline").createInterface(process.stdin).on("line", (line) => {
      const { type } = JSON.parse(line);
      if (type === "open") send({ type: "turn", run: 1, now: 0, event });
      if (type === "commands") send({ type: "attempt", token: 1, run: 1, id: 1, until: 0 });
      if (type === "finish") send({ type: "opened" });
      if (type === "close") process.exit(0);
    });`;
  let calls = 0;
  const late = workflow("late", (ctx) => ctx.step("charge", () => calls++));
  const engine = await Engine.open({ workflows: [late], command: [process.execPath, "-e", host] });
  await engine.close();
  assert.equal(calls, 0);
});

/** Plays a host that recovers a step. It writes the attempt and the `rest` in one chunk. */
function recoveringHost(rest: object[]): string[] {
  const script = `
    const send = (...all) => console.log(all.map((one) => JSON.stringify(one)).join("\\n"));
    const event = { type: "begin", id: "a", ordinal: 1, workflow: "recovered", version: "1" };
    const attempt = { type: "attempt", token: 1, run: 1, id: 1, input: null };
    const rest = ${JSON.stringify(rest)};
    send(${HELLO});
    require("node:readline").createInterface(process.stdin).on("line", (line) => {
      const { type } = JSON.parse(line);
      if (type === "open") send({ type: "turn", run: 1, now: 0, event });
      if (type === "commands") send(attempt, ...rest);
      if (type === "close" || (type === "commands" && rest.length === 0)) process.exit(0);
    });`;
  return [process.execPath, "-e", script];
}

test("a recovered step begins after the code that awaits the opening", async (t) => {
  const order: string[] = [];
  const recovered = workflow("recovered", (ctx) => ctx.step("scan", () => order.push("step")));
  const command = recoveringHost([{ type: "opened" }]);
  const openInHelper = async () => await Engine.open({ workflows: [recovered], command });
  const engine = await openInHelper();
  t.after(() => engine.close());
  order.push("opened");
  await until(() => order.length === 2);
  assert.deepEqual(order, ["opened", "step"]);
});

test("a recovered step gets a stop that has come during the opening", async (t) => {
  let context: StepContext | undefined;
  const scan = step("scan", async (_: null, s) => {
    context = s;
    await once(s.signal, "abort");
  });
  const recovered = workflow("recovered", (ctx) => ctx.step(scan, null));
  const command = recoveringHost([
    { type: "stop", token: 1, reason: "timeout" },
    { type: "opened" },
  ]);
  const engine = await Engine.open({ workflows: [recovered], command });
  t.after(() => engine.close());
  assert.equal((await until(() => context)).cancelReason, "timeout");
});

test("no recovered step begins if the opening fails", async () => {
  let calls = 0;
  const recovered = workflow("recovered", (ctx) => ctx.step("scan", () => calls++));
  const opening = Engine.open({ workflows: [recovered], command: recoveringHost([]) });
  await assert.rejects(opening, EngineStopped);
  await setImmediate();
  assert.equal(calls, 0);
});

test("a replay takes the key of encrypted runs", async (t) => {
  const folder = temporaryDirectory(t);
  const [dir, settings] = [`${folder}/data`, { encryption_key_file: `${folder}/key` }];
  writeFileSync(settings.encryption_key_file, "ab".repeat(32), { mode: 0o600 });
  const secret = workflow("secret", (ctx) => ctx.step("read", () => 1));
  const options = { workflows: [secret], settings };
  const engine = await Engine.open({ dir, ...options });
  await engine.run(secret, "a").finally(() => engine.close());
  assert.equal((await replay(dir, options)).same, 1);
});
