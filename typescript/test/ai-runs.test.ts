/** An agent of the AI SDK through restarts, deploys and resets, and in each mode. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { type ModelMessage, streamText } from "ai";
import { Engine, type Run, signal, workflow } from "fusee";
import { answerApprovals, stableMessages } from "fusee/ai";
import { replay } from "fusee/testing";
import { modelServer, plan } from "./ai/model-server.js";
import { call, durable, type Parts, stopWhen, textOf, toolsWith } from "./ai/programs.js";
import { FUSEE, freePort, Program, pending, temporaryDirectory, until } from "./support.js";

const execute = promisify(execFile);
const decision = signal<string>("decision");
const question: ModelMessage[] = [
  { role: "user", content: plan([call("Timbuktu", "guarded")], [call("Oslo", "guarded")]) },
];

/** An agent that waits for each approval, and may go on in a child or in the next run. */
function agentOf(
  model: Parts["model"],
  { next = "loop", instructions = "Be brief.", cities = [] as string[] } = {},
) {
  const tools = toolsWith((city) => cities.push(city));
  const agent = workflow(
    "agent",
    async (ctx, messages: ModelMessage[]): Promise<string> => {
      for (;;) {
        const parts = durable(ctx, { model, tools });
        const result = streamText({ ...parts, instructions, messages, stopWhen });
        messages.push(...stableMessages(await result.responseMessages));
        const answers = await answerApprovals(messages, async (request) => {
          await ctx.step("ask", () => request);
          return (await ctx.waitFor(decision)) === request.toolCallId;
        });
        if (!answers) return result.text;
        messages.push(answers);
        if (next === "run") return ctx.continueAsNew(messages);
        if (next === "child") return ctx.child(agent, `${ctx.id}+`, messages);
      }
    },
    { stopOnCancel: true },
  );
  return agent;
}

async function approve(run: Run): Promise<void> {
  await pending(run, "decision");
  await run.signal(decision, "call-0");
}

test("an encrypted agent goes on after a deploy, and a reset repeats only its later calls", async (t) => {
  const [dir, { model, requests }] = [temporaryDirectory(t), await modelServer(t)];
  const cities: string[] = [];
  writeFileSync(join(dir, "key"), "ab".repeat(32), { mode: 0o600 });
  const encryption = { encryption_key_file: join(dir, "key") };
  const open = (build: string, instructions: string) =>
    Engine.open({
      dir: join(dir, "data"),
      workflows: [agentOf(model, { instructions, cities })],
      settings: { ...encryption, build },
    });
  {
    await using engine = await open("first", "Be brief.");
    await pending(await engine.start(agentOf(model), "a", question), "decision");
  }
  await using engine = await open("second", "Be kind.");
  const run = engine.get("a");
  await approve(run);
  await until(() => requests.length === 2);
  await approve(run);
  const answer = await run.result();
  assert.equal(await textOf(run), answer);
  assert.deepEqual(
    requests.map(({ messages }) => messages[0]?.content),
    ["Be brief.", "Be kind.", "Be kind."],
  );

  await run.reset({ to: 8, repeatEffects: true });
  const again = engine.get("a");
  assert.deepEqual([await again.result(), await textOf(again)], [answer, answer]);
  assert.deepEqual([requests.length, cities], [4, ["Timbuktu", "Oslo", "Oslo"]]);

  await engine.close();
  for (const file of readdirSync(dir, { recursive: true, withFileTypes: true })) {
    if (!file.isFile()) continue;
    assert.ok(!readFileSync(join(file.parentPath, file.name)).includes("Timbuktu"), file.name);
  }
});

test("a conversation with approvals passes to a child and to the next run, and replays", async (t) => {
  const { model } = await modelServer(t);
  const answers = new Set<string>();
  for (const next of ["child", "run"]) {
    const [dir, agent] = [temporaryDirectory(t), agentOf(model, { next })];
    {
      await using engine = await Engine.open({
        dir: `${dir}/data`,
        workflows: [agent],
      });
      const run = await engine.start(agent, "a", question);
      await approve(run);
      const second = engine.get(next === "child" ? "a+" : "a");
      await until(async () => (await engine.count("")) === 2);
      await approve(second);
      answers.add(await run.result());
    }
    await execute(FUSEE, ["export", "--dir", `${dir}/data`, `${dir}/runs`]);
    const report = await replay(`${dir}/runs`, { workflows: [agent] });
    assert.deepEqual(report, { same: 3, different: {}, withoutCode: [], changedInputs: {} });
  }
  assert.equal(answers.size, 1);
});

/** Engines that close together, and before their directories go. */
class Engines {
  readonly #open: Engine[] = [];

  async open(options: Parameters<typeof Engine.open>[0]): Promise<Engine> {
    const engine = await Engine.open(options);
    this.#open.push(engine);
    return engine;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#open.map((engine) => engine.close()));
  }
}

/** Starts an agent in one process, and finishes it in another. */
async function handOver(first: Engine, second: () => Promise<Engine>, model: Parts["model"]) {
  await pending(await first.start(agentOf(model), "a", question), "decision");
  await first.close();
  const run = (await second()).get("a");
  await run.signal(decision, "call-0");
  await run.signal(decision, "call-0");
  assert.equal(await run.result(), await textOf(run));
}

test("an agent moves from one worker of a server to another", async (t) => {
  const [dir, { model, requests }] = [temporaryDirectory(t), await modelServer(t)];
  new Program(t, FUSEE, ["server", "--dir", dir]);
  await using stack = new Engines();
  const open = () =>
    stack.open({
      dir: `fusee+unix://${dir}/server.sock`,
      workflows: [agentOf(model)],
      settings: { wait: "ready" },
    });
  await handOver(await open(), open, model);
  assert.equal(requests.length, 3);
});

test("an agent moves from the primary of a group to the next", async (t) => {
  const [dir, { model, requests }] = [temporaryDirectory(t), await modelServer(t)];
  const ports = new Set<number>();
  while (ports.size < 3) ports.add(await freePort());
  const replicas = Object.fromEntries([...ports].map((port) => [`r${port}`, `127.0.0.1:${port}`]));
  await using stack = new Engines();
  const engines = await Promise.all(
    Object.keys(replicas).map((me) =>
      stack.open({
        dir: join(dir, me),
        workflows: [agentOf(model)],
        settings: { cluster: { me, replicas, silence_timeout: "20s" } },
      }),
    ),
  );
  const config = Object.entries(replicas).map(([name, at]) => `cluster.replicas.${name} = "${at}"`);
  writeFileSync(join(dir, "fusee.toml"), config.join("\n"));
  const { stdout } = await execute(FUSEE, ["cluster", "init"], { cwd: dir });
  const at = Object.keys(replicas).findIndex((name) => stdout.includes(`${name} is the primary`));
  await handOver(engines[at] as Engine, async () => engines[(at + 1) % 3] as Engine, model);
  assert.equal(requests.length, 3);
});
