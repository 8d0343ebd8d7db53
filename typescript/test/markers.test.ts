import assert from "node:assert/strict";
import { createServer } from "node:http";
import { test } from "node:test";
import { Client, Engine, step, stream, voids, workflow } from "fusee";
import { all, authorization, freePort } from "./support.js";

const numbers = stream<number>("numbers");
let calls = 0;
const count = step(
  "count",
  async (_: null, s) => {
    await s.write(numbers, ++calls);
    if (calls === 3) throw new Error("broke off");
  },
  { retry: { attempts: 2, initial: "1ms" } },
);
const chat = workflow("chat", async (ctx, isFirst: boolean): Promise<void> => {
  await ctx.step(count, null);
  await ctx.step(count, null);
  if (isFirst) return ctx.continueAsNew(false);
});

test("a marker of an older engine spares the runs before a continue-as-new", async (t) => {
  const [api, port] = [`127.0.0.1:${await freePort()}`, await freePort()];
  const engine = await Engine.open({ dir: ":memory:", workflows: [chat], settings: { api } });
  t.after(() => engine.close());
  await engine.run(chat, "a", true);
  for (const to of [2, 1]) {
    await engine.get(chat, "a").reset({ to, repeatEffects: true });
    await engine.get(chat, "a").result();
  }
  const older = createServer(async (request, response) => {
    const answer = await fetch(`http://${api}${request.url}`, { headers: authorization() });
    response.writeHead(answer.status, { "content-type": answer.headers.get("content-type") ?? "" });
    response.end((await answer.text()).replace(/,"void_after":\d+/g, ""));
  }).listen(port, "127.0.0.1");
  t.after(() => older.close().closeAllConnections());

  const run = Client.connect({ url: `http://127.0.0.1:${port}` }).get(chat, "a");
  const events = await all(run.read(numbers, { after: 1 }));

  const restarts = events.filter((event) => event.type === "restart");
  const kept = events
    .filter((event) => event.type === "item")
    .filter((item) => !restarts.some((restart) => voids(restart, item)));
  assert.deepEqual(
    kept.map((item) => item.value),
    [2, 7, 8],
  );
});
