/** A definition warns of a closure step whose assignment a replay would skip. */

// biome-ignore-all lint/suspicious/noTemplateCurlyInString: The strings are source code.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runInThisContext } from "node:vm";
import { workflow } from "fusee";

async function reported(body: string): Promise<unknown[]> {
  const names: unknown[] = [];
  const note = (warning: Error) => names.push(/the variable (\w+),/.exec(warning.message)?.[1]);
  process.on("warning", note);
  workflow("checkout", runInThisContext(`async (ctx, input) => { ${body} }`));
  await setImmediate();
  process.off("warning", note);
  return names;
}

for (const body of [
  "let x; await ctx.step('a', async () => { x = await pay(); }); return x;",
  "let x; await ctx.step('a', () => { x = pay(); }); await ctx.step('b', () => ship(x));",
  "let x = 0\n await ctx.step('a', () => x++, { timeout: 1 })\n if (x) { go() }",
  "let y, x = 0; for (const n of input) await ctx.step(`a${n}`, (s) => { x += n; }); return { x };",
  "let x; await ctx.step('a', function () { if (/[('`]/.test(input)) x = 1; }); return `is ${x}`;",
  "let x; await Promise.all(input.map((n) => ctx.step(n, () => (x = n)))); await ctx.step(ship, x);",
]) {
  test(`warns of: ${body}`, async () => assert.deepEqual(await reported(body), ["x"]));
}

for (const body of [
  "await ctx.step('global', () => { x = 1; }); return x;",
  "{ let x; } await ctx.step('global', () => { x = 1; }); return x;",
  "let x = 0; await ctx.step('unread', () => { if (x++ < 2) fail(); }); return { x: input.x };",
  "let x; x = await ctx.step('a', () => { x = 1; return x; }); return x;",
  "let x; ({ x } = await ctx.step('a', () => { x = 1; return { x }; })); return x;",
  "let x; const y = await ctx.step('a', () => (x = 1)); x = y; return x;",
  "let x; await ctx.step('a', () => { let y, x = 1; x = 2; }); return x;",
  "let x; await ctx.step('a', () => { const { y: [x = 1] } = input; }); return x;",
  "let x; await ctx.step('a', () => input.map((y, x = 1) => x++)); return x;",
  "let x; await ctx.step('a', () => new (class { x = 1; })()); return x;",
  "let x; await ctx.step('a', () => { x = 1; }); return input.map((x) => x);",
  "let x; await ctx.step('a', () => { input.x = x === 1; /* x = 1 */ f('x = 1', `x = 1`); }); return x;",
  "let x; await ctx.step('a', () => { x = open(); }); await ctx.step('b', () => x ?? open());",
  "let x = 0; await ctx.step(pay, x++); await ctx.step(`a${x++}`, () => 1, { timeout: x++ }); return x;",
  "let x; ctx.onSignal(go, () => { x = 1; }); wizard.step('a', () => { x = 2; }); return x;",
]) {
  test(`accepts: ${body}`, async () => assert.deepEqual(await reported(body), []));
}
