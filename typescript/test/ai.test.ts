/** `fusee/ai` with a real provider package. ai-package.test.ts runs this file on version 6 too. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import * as ai from "ai";
import { CancelledError, type Context, Engine, WorkflowCancelled, workflow } from "fusee";
import { answerApprovals, durableModel, durableTools, stepOf } from "fusee/ai";
import { type Simulation, simulate } from "fusee/testing";
import { z } from "zod";
import { chunk, lastChunk, modelServer, plan } from "./ai/model-server.js";
import {
  call,
  durable,
  inputSchema,
  PROGRAMS,
  stopWhen,
  textOf,
  tokens,
  toolsWith,
} from "./ai/programs.js";
import { all, causeOf, until } from "./support.js";

type Code = (ctx: Context<string>) => Promise<unknown>;

const tools = toolsWith();
const codes = new Map<string, Code>();
const flow = workflow("flow", (ctx, id: string) => (codes.get(id) as Code)(ctx), {
  stopOnCancel: true,
});

function start(client: Engine | Simulation, code: Code) {
  const id = `run-${codes.size}`;
  codes.set(id, code);
  return client.start(flow, id, id);
}

const resultOf = async (client: Engine | Simulation, code: Code) =>
  (await start(client, code)).result();

/** The simulator replays each run, and fails if a call, an input or the result differs. */
const simulated = (check: (sim: Simulation) => Promise<void>, faults = {}) =>
  simulate({ workflows: [flow], replays: 2, faults }, check);

async function engineOf(t: TestContext): Promise<Engine> {
  const engine = await Engine.open({ dir: ":memory:", workflows: [flow] });
  t.after(() => engine.close());
  return engine;
}

test("each program sends the same requests and has the same result as without Fusee", async (t) => {
  const { model, requests } = await modelServer(t);
  await simulated(async (sim) => {
    for (const [name, program] of Object.entries(PROGRAMS)) {
      const expected = [await program({ model, tools }), requests.splice(0)];
      const result = await resultOf(sim, (ctx) => program(durable(ctx, { model, tools })));
      assert.deepEqual([result, requests.splice(0)], expected, name);
    }
  });
});

test("each program has the same result through crashes and evictions", async (t) => {
  const { model } = await modelServer(t);
  const check = async (sim: Simulation) => {
    for (const [name, program] of Object.entries(PROGRAMS)) {
      const result = await resultOf(sim, (ctx) => program(durable(ctx, { model, tools })));
      assert.deepEqual(result, await program({ model, tools }), name);
    }
  };
  await simulated(check, { crash: 0.1, evict: 0.5 });
});

test("a crash repeats only a tool that is safe to replay", async (t) => {
  const { model } = await modelServer(t);
  const keys = { unset: [] as string[], never: [] as string[], safe: [] as string[] };
  const toolOf = (name: keyof typeof keys) =>
    ai.tool({
      inputSchema,
      replay: name === "unset" ? undefined : name,
      execute: async (_, call) => void keys[name].push(stepOf(call).key),
    });
  const own = { unset: toolOf("unset"), never: toolOf("never"), safe: toolOf("safe") };
  const prompt = plan(...Object.keys(own).map((name) => [call("Oslo", name)]));
  const errors: string[] = [];
  const check = async (sim: Simulation) => {
    const result = await resultOf(sim, async (ctx) => {
      const parts = { model: durableModel(ctx, model), tools: durableTools(ctx, own) };
      const { steps } = await ai.generateText({ ...parts, prompt, stopWhen });
      const content = steps.flatMap((step) => step.content);
      return content.flatMap((part) => (part.type === "tool-error" ? [String(part.error)] : []));
    });
    errors.push(...(result as string[]));
  };
  await simulate({ workflows: [flow], seeds: 8, faults: { crash: 0.3 } }, check);

  const repeats = Object.values(keys).map((all) => all.length > new Set(all).size);
  assert.deepEqual(repeats, [false, false, true]);
  assert.match(errors.join(), /StepInterrupted/);
});

test("the journal has each tool's input and a digest of the prompt, whatever the order of keys", async (t) => {
  const { model } = await modelServer(t);
  let loads = 0;
  await simulated(async (sim) => {
    const run = await start(sim, async (ctx) => {
      const providerOptions = { other: loads++ % 2 ? { a: 1, b: 2 } : { b: 2, a: 1 } };
      const messages: ai.ModelMessage[] = [
        { role: "user", content: plan([call("Oslo")]), providerOptions },
        { role: "user", content: "confidential ".repeat(400_000) },
      ];
      const parts = durable(ctx, { model, tools });
      return (await ai.generateText({ ...parts, messages, stopWhen })).text;
    });
    assert.equal(await textOf(run), await run.result());
    const [first, tool, last] = (await sim.calls()).map(({ input }) => JSON.stringify(input));
    assert.match(`${first} ${tool}`, /^\{"prompt":"\w{32}"\} \{"city":"Oslo"\}$/);
    assert.notEqual(first, last);
    assert.doesNotMatch(JSON.stringify(await run.journal()), /confidential|dummy/);
  });
  assert.ok(loads > 1);
});

test("values of tools and metadata of answers are the same live and on replay", async (t) => {
  const { model } = await modelServer(t);
  const value = {
    at: new Date(5),
    bytes: Uint8Array.of(1),
    url: new URL("http://127.0.0.1/a"),
    cut: "🌧".slice(0, 1),
    none: undefined,
    nested: [{ $ai: ["url", "no tag"] }],
  };
  class City {
    constructor(readonly name: string) {}
  }
  const toModelOutput = () => ({ type: "text", value: "done" }) as const;
  const odd = {
    // Version 6 passes the model's copy to `structuredClone`, which refuses a URL.
    values: ai.tool({ inputSchema, execute: () => value, toModelOutput }),
    typed: ai.tool({
      inputSchema: z.object({ city: z.string().transform((name) => new City(name)) }),
      execute: ({ city }) => city instanceof City,
      toModelOutput,
    }),
    ...tools,
  };
  const prompt = plan([call("a", "values"), call("b", "typed"), call("Nowhere")]);
  await simulated(async (sim) => {
    await resultOf(sim, async (ctx) => {
      const options = { model: durableModel(ctx, model), tools: durableTools(ctx, odd), prompt };
      const [whole, streamed] = [await ai.generateText(options), ai.streamText(options)];
      assert.deepEqual(
        whole.toolResults.map(({ output }) => output),
        [value, true],
      );
      const error = whole.content.find((part) => part.type === "tool-error")?.error;
      assert.ok(error instanceof RangeError);
      const responses = [whole.response, await streamed.response];
      return [error.stack, ...responses.map(({ id, timestamp }) => [id, timestamp])];
    });
  });
});

test("files are downloaded in the step, unless the model takes their URL", async (t) => {
  const { model, url, requests } = await modelServer(t);
  const download = async ({ url }: { url: URL }) => {
    const response = await fetch(url);
    const mediaType = response.headers.get("content-type") ?? undefined;
    return { data: new Uint8Array(await response.arrayBuffer()), mediaType };
  };
  const data = new URL(`${url}/a.png`);
  const messages: ai.ModelMessage[] = [
    { role: "user", content: [{ type: "file", mediaType: "image/*", data }] },
  ];
  const isVersion6 = String(model.specificationVersion) === "v3";
  const drawn = isVersion6 ? Uint8Array.from(Buffer.from("png")) : { type: "url", url: data };
  const painter = ai.wrapLanguageModel({
    model,
    middleware: {
      overrideSupportedUrls: () => ({ "image/*": [/^http:/] }),
      wrapGenerate: async ({ doGenerate }) => ({
        ...(await doGenerate()),
        content: [{ type: "file", mediaType: "image/png", data: drawn as never }],
      }),
    },
  });
  await simulated(async (sim) => {
    const files = await resultOf(sim, async (ctx) => {
      await ai.generateText({ model: durableModel(ctx, model, { download }), messages });
      const result = await ai.generateText({
        model: durableModel(ctx, painter, { download }),
        messages,
      });
      return result.files.map((file) => file.base64);
    });
    assert.deepEqual(files, ["cG5n"]);
    assert.deepEqual(
      requests.map(({ messages }) => Object(messages[0]?.content)[0].image_url.url),
      ["data:image/png;base64,cG5n", data.href],
    );
    // The AI SDK's own download refuses the address of this test's server.
    const refused = resultOf(sim, (ctx) =>
      ai.generateText({ model: durableModel(ctx, model), messages }),
    );
    assert.equal((await causeOf(refused)).name, "AI_DownloadError");
    assert.equal((await sim.calls()).length, 3);
  });
});

const ASKS = {
  generateText: async (model: ai.LanguageModel) =>
    (await ai.generateText({ model, prompt: "hello" })).text,
  streamText: async (model: ai.LanguageModel) => {
    const errors: unknown[] = [];
    const onError = ({ error }: { error: unknown }) => void errors.push(error);
    const { text } = ai.streamText({ model, prompt: "hello", onError });
    return Promise.resolve(text).catch((error) => Promise.reject(errors[0] ?? error));
  },
};

for (const [name, ask] of Object.entries(ASKS)) {
  test(`only the step retries ${name}, and it follows the provider's hints`, async (t) => {
    let refusals: [number, Record<string, string>?][] = [];
    const { model, requests } = await modelServer(t, (response) => {
      const [status, headers] = refusals.shift() ?? [];
      return status && response.writeHead(status, headers).end('{"error":{"message":"refused"}}');
    });
    const { model: nobody } = await modelServer(t, (response) => response.destroy());
    await simulated(async (sim) => {
      /** Returns the outcome, the number of requests, and the minutes that they have taken. */
      async function after(...given: typeof refusals) {
        [refusals, requests.length] = [given, 0];
        return resultOf(sim, async (ctx) => {
          const began = ctx.now().getTime();
          const outcome = await ask(durableModel(ctx, model, { retry: { attempts: 3 } })).then(
            () => "answered",
            (error) => {
              const last = ai.RetryError.isInstance(error) ? error.lastError : error;
              return (
                ai.APICallError.isInstance(last) &&
                `${error.name} ${last.statusCode} ${last.message}`
              );
            },
          );
          const count = await ctx.step("count", () => requests.length);
          return [outcome, count, Math.round((ctx.now().getTime() - began) / 600_000) * 10];
        });
      }
      const [busy, day] = [{ "retry-after": "600" }, { "retry-after": "86400" }];
      const date = { "retry-after": new Date(Date.now() + 86_400_000).toUTCString() };
      assert.deepEqual(await after([429, busy], [500]), ["answered", 3, 10]);
      assert.deepEqual(await after([503, { "retry-after-ms": "1200000" }]), ["answered", 2, 20]);
      assert.deepEqual(await after([429, day], [429, date]), ["answered", 3, 120]);
      assert.deepEqual(await after([401, busy]), ["AI_APICallError 401 refused", 1, 0]);
      const exhausted = await after([500], [500], [429, busy], [500]);
      assert.deepEqual(exhausted, ["AI_RetryError 429 refused", 3, 0]);

      const before = (await sim.calls()).length;
      const error = await causeOf(resultOf(sim, (ctx) => ask(durableModel(ctx, nobody))));
      const names = [error.name, (error.cause as Error).name];
      assert.deepEqual(names, ["AI_RetryError", "AI_APICallError"]);
      assert.equal((await sim.calls()).length - before, 6);
    });
  });
}

test("tokens arrive before the answer ends, and a broken answer is taken back", async (t) => {
  let hasRead = false;
  const { model } = await modelServer(t, async (response, count) => {
    response.write(chunk({ content: "lost" }));
    if (count === 1) return (await until(() => hasRead)) && response.destroy();
    if (count === 2) return response.end('data: {"error":{"message":"overloaded"}}\n\n');
    const deltas = [" and found \ud83c", "\udf27"].map((content) => chunk({ content }));
    return response.end(deltas.join("") + lastChunk());
  });
  const retry = { attempts: 3, initial: "1ms" };
  const run = await start(await engineOf(t), (ctx) =>
    ASKS.streamText(durableModel(ctx, model, { tokens, retry })),
  );
  for await (const _ of run.read(tokens)) hasRead = true;
  assert.deepEqual([await run.result(), await textOf(run)], Array(2).fill("lost and found 🌧"));
  const events = await all(run.read(tokens, { restarts: "all" }));
  assert.equal(events.filter(({ type }) => type === "restart").length, 2);
});

test("tools run at the same time, and each keeps its key through its retries", async (t) => {
  const { model } = await modelServer(t);
  const keys: string[] = [];
  const weather = ai.tool({
    inputSchema,
    async execute(_, call): Promise<string> {
      keys.push(stepOf(call).key);
      await until(() => new Set(keys).size === 2);
      throw new RangeError(`attempt ${stepOf(call).attempt}`);
    },
  });
  const run = await start(await engineOf(t), async (ctx) => {
    const { content } = await ai.generateText({
      model: durableModel(ctx, model),
      tools: durableTools(ctx, { weather }, { retry: { attempts: 2, initial: "1ms" } }),
      prompt: plan([call("Oslo"), call("Oslo")]),
    });
    return content.flatMap((part) => (part.type === "tool-error" ? [String(part.error)] : []));
  });
  assert.deepEqual(await run.result(), Array(2).fill("RangeError: attempt 2"));
  assert.deepEqual(
    keys.sort(),
    [2, 2, 3, 3].map((position) => `${run.id}/1/${position}`),
  );
});

test("a cancellation stops a request or a tool, and ends the run as cancelled", async (t) => {
  const engine = await engineOf(t);
  let [running, isModelSilent] = [0, false];
  const { model } = await modelServer(t, (response) => {
    if (!isModelSilent) return false;
    running++;
    return response.on("close", () => running--);
  });
  const weather = ai.tool({
    inputSchema,
    execute: (_, { abortSignal }) =>
      new Promise<string>((_, reject) => {
        running++;
        abortSignal?.addEventListener("abort", () => reject(running-- && abortSignal.reason));
      }),
  });
  for (const isStreamed of [false, true]) {
    for (const hasSignal of [false, true]) {
      for (isModelSilent of [false, true]) {
        const run = await start(engine, async (ctx) => {
          const options = {
            model: durableModel(ctx, model),
            tools: durableTools(ctx, { weather }),
            prompt: plan([call("Oslo")]),
            abortSignal: hasSignal ? ctx.signal : undefined,
            stopWhen,
          };
          return (isStreamed ? ai.streamText(options) : await ai.generateText(options)).text;
        });
        await until(() => running === 1);
        await run.cancel();
        const name = JSON.stringify({ isStreamed, hasSignal, isModelSilent });
        await assert.rejects(run.result(), WorkflowCancelled, name);
        await until(() => running === 0);
      }
    }
  }
});

test("ctx.race stops an agent", async (t) => {
  const { model, requests } = await modelServer(t, () => true);
  const engine = await engineOf(t);
  for (const ask of Object.values(ASKS)) {
    requests.length = 0;
    const result = await resultOf(engine, async (ctx) => {
      let lost: Promise<unknown> | undefined;
      await ctx.race(() => {
        lost = ask(durableModel(ctx, model)).catch((error) => error instanceof CancelledError);
        return [lost, ctx.step("wait", () => until(() => requests.length))];
      });
      return lost;
    });
    assert.equal(result, true);
  }
});

test("mistakes get an error that says what to do", async (t) => {
  const { model, requests } = await modelServer(t);
  const engine = await engineOf(t);
  const waiting: ai.ModelMessage[] = [
    {
      role: "assistant",
      content: [
        { type: "tool-call", toolCallId: "1", toolName: "refund", input: {} },
        { type: "tool-approval-request", toolCallId: "1", approvalId: "2" },
      ],
    },
  ];
  const old = { ...model, doGenerate: model.doGenerate, specificationVersion: "v2" };
  const timed = (ctx: Context<string>) => ({
    model: durableModel(ctx, model),
    prompt: "hello",
    timeout: 600_000,
  });
  const mistakes: [RegExp, (ctx: Context<string>) => unknown][] = [
    [/must be ctx/, () => durableModel(model as never, model)],
    [/needs a model object/, (ctx) => durableModel(ctx, "openai/gpt-5" as never)],
    [/a provider for that version/, (ctx) => durableModel(ctx, old as never)],
    [/stream/, (ctx) => durableModel(ctx, model, { tokens: "tokens" as never })],
    [/no option retries/, (ctx) => durableModel(ctx, model, { retries: 1 } as never)],
    [/takes its options as an object/, (ctx) => durableModel(ctx, model, "5m" as never)],
    [/text with a unit/, (ctx) => durableTools(ctx, tools, { timeout: 5 as never })],
    [/cannot run in a pool/, (ctx) => durableTools(ctx, tools, { pool: "gpu" } as never)],
    [/tools by name/, (ctx) => durableTools(ctx, tools.weather as never)],
    [/durableTools has wrapped/, () => stepOf({ toolCallId: "1" })],
    [/list of messages/, () => answerApprovals({} as never, () => true)],
    [/decision on refund/, () => answerApprovals(waiting, () => undefined as never)],
    [/give the timeout to durableModel/, (ctx) => ai.generateText(timed(ctx))],
    [/give the timeout to durableModel/, (ctx) => ai.streamText(timed(ctx)).text],
  ];
  for (const [advice, code] of mistakes) {
    const error = await causeOf(resultOf(engine, async (ctx) => code(ctx)));
    assert.match(String(error), new RegExp(`^TypeError: .*${advice.source}`));
  }
  assert.deepEqual(requests, []);
});

test("each way of reading streamText treats a failed request as it does without Fusee", async (t) => {
  let failing = 0;
  const { model, requests } = await modelServer(
    t,
    (response, count) => count === failing && response.writeHead(400).end(),
  );
  const engine = await engineOf(t);
  for (const way of ["text", "steps", "textStream", "fullStream"] as const) {
    const read = async (parts: { model: ai.LanguageModel; tools: typeof tools }) => {
      const seen: unknown[] = [];
      const onError = ({ error }: { error: unknown }) =>
        void seen.push(ai.APICallError.isInstance(error));
      const result = ai.streamText({ ...parts, prompt: plan([call("Oslo")]), stopWhen, onError });
      const whole = way === "text" || way === "steps" ? result[way] : all<unknown>(result[way]);
      return [
        await whole.then(
          () => "ended",
          ({ name }) => name,
        ),
        seen,
      ];
    };
    for (failing of [1, 2]) {
      requests.length = 0;
      const [expected] = await read({ model, tools });
      requests.length = 0;
      const outcome = await resultOf(engine, (ctx) => read(durable(ctx, { model, tools })));
      assert.deepEqual(outcome, [expected, [true]], `${way} in turn ${failing}`);
    }
  }
});

test("ctx.signal shows a cancellation during the last turn's tool", async (t) => {
  const { model } = await modelServer(t);
  await simulated(async (sim) => {
    sim.stub("tool.weather", () => sim.skip("1h"));
    for (const isStreamed of [false, true]) {
      const run = await start(sim, async (ctx) => {
        const options = {
          ...durable(ctx, { model, tools }),
          prompt: plan([call("Oslo")]),
          abortSignal: ctx.signal,
        };
        await (isStreamed ? ai.streamText(options) : await ai.generateText(options)).text;
        ctx.signal.throwIfAborted();
      });
      await sim.skip("1m");
      await run.cancel();
      await assert.rejects(run.result(), WorkflowCancelled);
    }
  });
});

test("an answer that is too large for the journal or for a stream is not requested again", async (t) => {
  const delta = chunk({ content: "a".repeat(100_000) });
  const { model, requests } = await modelServer(
    t,
    (response) => response.write(delta.repeat(50)) || true,
  );
  const failed = resultOf(await engineOf(t), (ctx) => ASKS.streamText(durableModel(ctx, model)));
  assert.match((await causeOf(failed)).message, /set maxOutputTokens/);
  assert.equal(requests.length, 1);

  const wordy = await modelServer(t, (response) =>
    response.end(
      chunk({ content: "a".repeat(2_000_000) }) + chunk({ content: "b" }).repeat(500) + lastChunk(),
    ),
  );
  const refused = resultOf(await engineOf(t), (ctx) =>
    ASKS.streamText(durableModel(ctx, wordy.model, { tokens })),
  );
  assert.equal((await causeOf(refused)).name, "PayloadTooLarge");
  assert.equal(wordy.requests.length, 1);
});
