/** Workflow code gets the same times, values and errors after a restart, or its run is held. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  type Context,
  Engine,
  query,
  type Run,
  registerError,
  type Schema,
  signal,
  update,
  workflow,
} from "fusee";
import { pending, temporaryDirectory, until } from "./support.js";

interface Case {
  code(ctx: Context<unknown>, isDeployed: boolean, input: unknown): Promise<unknown>;
  schema?(isDeployed: boolean): Schema<unknown> | undefined;
  drive?(run: Run): Promise<unknown>;
  /** Without it, the replay must only agree with the first execution. */
  expected?: unknown;
  hold?: RegExp;
}

type Counts = Record<string, number>;
const SENT = { us: 1, eu: 2 };
const schemaOf = (map: (counts: Counts) => unknown): Schema<unknown> => ({
  "~standard": { validate: (given) => ({ value: map(given as Counts) }) },
});
const sorted = schemaOf(({ eu, us }) => ({ eu, us }));
const extended = schemaOf(({ eu, us }) => ({ eu, uk: 0, us }));
const refusing: Schema<unknown> = {
  "~standard": { validate: () => ({ issues: [{ message: "no" }] }) },
};
const [AS_SENT, SORTED, EXTENDED] = [
  '{"us":1,"eu":2}',
  '{"eu":2,"us":1}',
  '{"eu":2,"uk":0,"us":1}',
];
const send = (run: Run, name = "a") => run.signal(signal<unknown>(name), SENT);

/** Returns a case for each way in which a value reaches the code. */
function deploy(
  name: string,
  schemas: (Schema<unknown> | undefined)[],
  expected: string,
  hold?: RegExp,
) {
  const schema = (isDeployed: boolean) => schemas[Number(isDeployed)];
  const options = (isDeployed: boolean) => ({ schema: schema(isDeployed) });
  const readers: Record<string, Case> = {
    start: { schema, code: async (_ctx, _isDeployed, input) => input },
    wait: { drive: send, code: (ctx, is) => ctx.waitFor(signal("a", options(is))) },
    handler: {
      drive: send,
      code: (ctx, is) => new Promise((got) => ctx.onSignal(signal("a", options(is)), got)),
    },
    update: {
      drive: (run) => run.update(update<unknown, void>("a"), SENT),
      code: (ctx, is) =>
        new Promise((handle) => ctx.onUpdate(update("a", options(is)), { handle })),
    },
  };
  return Object.fromEntries(
    Object.entries(readers).map(([reader, one]) => {
      const code: Case["code"] = async (...given) => JSON.stringify(await one.code(...given));
      return [`${name} schema of the ${reader}`, { ...one, code, expected, ...(hold && { hold }) }];
    }),
  );
}

function throwing<T>(error: T, view: (copy: T) => unknown, expected: unknown): Case {
  return { code: (ctx) => ctx.step("fail", () => Promise.reject(error)).catch(view), expected };
}

class Declined extends Error {
  readonly #code: number;
  constructor(code: number) {
    super("declined");
    this.#code = code;
  }
  get code(): number {
    return this.#code;
  }
  get token(): string {
    return `secret ${this.#code}`;
  }
  isFinal(): boolean {
    return this.#code > 3;
  }
}
registerError(Declined);

const aggregate = (length: number) =>
  new AggregateError(
    Array.from({ length }, (_, at) => new Error("é", { cause: new Error(`${at}`) })),
  );
const cyclic = new AggregateError([]);
cyclic.errors = Array(30).fill(cyclic);

const cases: Record<string, Case> = {
  ...deploy("an unchanged", [sorted, sorted], SORTED),
  ...deploy("an added", [undefined, sorted], AS_SENT),
  ...deploy("an extended", [sorted, extended], SORTED),
  ...deploy("a removed", [extended, undefined], EXTENDED, /changed by a schema .* unchanged/),
  ...deploy("a removed sorting", [sorted, undefined], SORTED, /reordered by a schema/),
  ...deploy("a tightened", [extended, refusing], EXTENDED, /now refused.*restore the schema/s),
  "a schema added to one of two buffered signals": {
    async drive(run) {
      for (const name of "abc") await send(run, name);
    },
    async code(ctx, isDeployed) {
      await ctx.waitFor(signal("c"));
      const values = await Promise.all([
        ctx.waitFor(signal("a", { schema: extended })),
        ctx.waitFor(signal("b", { schema: isDeployed ? extended : undefined })),
      ]);
      return values.map((value) => JSON.stringify(value));
    },
    expected: [EXTENDED, AS_SENT],
  },
  "the times that a predicate reads": {
    async code(ctx) {
      const times: number[] = [];
      const deadline = +ctx.now() + 20;
      const isLate = () => {
        times.push(+ctx.now());
        return +ctx.now() >= deadline;
      };
      await Promise.all([ctx.condition(isLate), ctx.sleep("50ms")]);
      return [times, ctx.now()];
    },
  },
  "the members of a cause": throwing(
    new TypeError("fetch failed", { cause: aggregate(2) }),
    ({ cause }) => (cause as AggregateError).errors.map((one) => one.cause.message),
    ["0", "1"],
  ),
  "many members": throwing(
    aggregate(300),
    ({ errors }) => [errors.length, errors[299].cause.message],
    [300, "299"],
  ),
  "too many members": throwing(
    aggregate(2000),
    ({ errors }) => errors.length - 1 + Number.parseInt(errors.at(-1).message, 10),
    2000,
  ),
  "an error that contains itself": throwing(cyclic, ({ errors }) => errors.length > 0, true),
  "a plain cause": throwing(
    new Error("no", { cause: { code: "declined", apiKey: "x" } }),
    ({ cause }) => ({ ...(cause as object) }),
    { code: "declined" },
  ),
  "a plain object": throwing({ code: "23505" }, ({ code }) => code, "23505"),
  "a private field": throwing(
    new Declined(4),
    (copy) => {
      assert.throws(() => copy.isFinal(), /Declined.isFinal uses a private field/);
      assert.throws(() => copy.token, /make the field public/);
      return [copy.code, Object.keys(copy)];
    },
    [4, []],
  ),
  "the stacks of Fusee's errors": {
    async code(ctx) {
      const controller = new AbortController();
      const calls = [
        ctx.sleep("1d", { signal: controller.signal }),
        ctx.step("fail", () => Promise.reject(new Error()), {
          retry: { attempts: 2, initial: "1ms" },
        }),
      ];
      controller.abort();
      const errors = await Promise.all(calls.map((call) => call.catch((error) => error)));
      return errors.map(({ stack, message }) => stack.replace(message, "..."));
    },
    expected: ["CancelledError: ...", "RetriesExhausted: ..."],
  },
};

test("a replay gets what the first execution got", async (t) => {
  const [dir, end, seen] = [temporaryDirectory(t), signal("end"), query<void, unknown>("seen")];
  const define = (isDeployed: boolean) =>
    Object.values(cases).map(({ code, schema }, index) =>
      workflow(
        `case${index}`,
        async (ctx, input: unknown) => {
          const value = await code(ctx, isDeployed, input);
          ctx.onQuery(seen, () => value);
          await ctx.waitFor(end);
          return value;
        },
        { schema: schema?.(isDeployed) },
      ),
    );
  // The input of a child is stored as it was sent, unlike that of a start.
  const parent = workflow("parent", (ctx) =>
    Promise.all(
      define(false).map((one) => ctx.child({ ...one, schema: undefined }, one.name, SENT)),
    ),
  );
  const open = (isDeployed: boolean) =>
    Engine.open({ dir, workflows: [parent, ...define(isDeployed)] });
  let engine = await open(false);
  t.after(() => engine.close());

  await engine.start(parent, "parent");
  const first: unknown[] = [];
  for (const [index, [name, { drive, expected }]] of Object.entries(cases).entries()) {
    const run = engine.get(`case${index}`);
    await until(() => run.describe().catch(() => false));
    await drive?.(run);
    await pending(run, "end");
    first.push(await run.query(seen));
    if (expected !== undefined) assert.deepEqual([name, first[index]], [name, expected]);
  }
  await engine.close();

  engine = await open(true);
  for (const [index, [name, { hold }]] of Object.entries(cases).entries()) {
    await t.test(name, async () => {
      const run = engine.get(`case${index}`);
      if (!hold) return assert.deepEqual(await run.query(seen), first[index]);
      await assert.rejects(run.query(seen), { name: "RunHeld" });
      assert.match(JSON.stringify(await run.describe()), hold);
    });
  }
  await engine.close();

  engine = await open(false);
  for (const index of first.keys()) await engine.get(`case${index}`).signal(end);
  assert.deepEqual(await engine.get("parent").result(), first);
  await engine.close();
});
