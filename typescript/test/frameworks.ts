/** The manual's programs for Fastify, NestJS and Next.js. They are slow, so `npm test` leaves them out. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Project, TSC } from "./packed.js";
import { freePort, Program, until } from "./support.js";

const project = await Project.create("frameworks");

// Next.js would report its use, and ask the registry for its newest version.
project.write(
  "offline.js",
  `const { fetch } = globalThis;
  globalThis.fetch = async (resource, options) => {
    const { hostname } = new URL(resource.url ?? resource);
    if (["127.0.0.1", "localhost", ""].includes(hostname)) return fetch(resource, options);
    throw new TypeError("this test has no network");
  };`,
);
Object.assign(process.env, {
  CI: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  NODE_OPTIONS: `--require ${JSON.stringify(join(project.dir, "offline.js"))}`,
  npm_config_registry: "http://127.0.0.1:9/",
});

/** Starts a server in a folder of the project. `get` waits until it answers. */
async function serve(t: TestContext, folder: string, ...parameters: string[]) {
  const port = await freePort();
  process.env.PORT = String(port);
  const program = new Program(t, process.execPath, parameters, join(project.dir, folder));
  const get = async (path: string) => {
    const response = await until(() => fetch(`http://127.0.0.1:${port}${path}`).catch(() => null));
    return `${response.status} ${await response.text()}`;
  };
  const stop = () => {
    program.child.kill("SIGTERM");
    return program.ended;
  };
  return { program, get, stop };
}

test("close-with-grace closes the engine and Fastify", async (t) => {
  const { program, get, stop } = await serve(t, "fastify", "main.mjs");
  assert.equal(await get("/Ada"), "200 Hello, Ada");
  assert.deepEqual(await stop(), [0, null]);
  assert.deepEqual(program.lines, ["closed"]);
});

test("NestJS injects a service into a step, and drains it before the service closes", async (t) => {
  const options = "--strict --skipLibCheck --target es2023 --module nodenext --types node";
  const decorators = ["--experimentalDecorators", "--emitDecoratorMetadata"];
  await project.node(TSC, "--ignoreConfig", ...options.split(" "), ...decorators, "nest/main.ts");
  const { program, get, stop } = await serve(t, "nest", "main.js");
  assert.equal(await get("/orders/o-1"), "200 ");
  await program.line("charging");
  assert.deepEqual(await stop(), [null, "SIGTERM"]);
  assert.deepEqual(program.lines, ["charging", "charged", "disconnected"]);
});

const next = project.tool("next/dist/bin/next");
project.write("next/tsconfig.json", "{}");
project.write(
  "next/next.config.js",
  `exports.turbopack = { root: ${JSON.stringify(project.tools)} };`,
);
const ROUTE = "next/app/greet/route.ts";

test("next dev keeps one engine across reloads", async (t) => {
  const { get, stop } = await serve(t, "next", next, "dev", "--hostname", "127.0.0.1");
  try {
    assert.equal(await get("/greet?name=Ada"), "200 Hello, Ada");
    assert.equal(await get("/greet?name=spam"), "403 Go away");
    for (const file of [ROUTE, "next/lib/workflows.ts"]) {
      const text = readFileSync(join(project.dir, file), "utf8");
      project.write(file, `${text.replace("Go away", "Not now")}\nconsole.log("reloaded");\n`);
    }
    await until(async () => (await get("/greet?name=spam")) !== "403 Go away");
    assert.equal(await get("/greet?name=spam"), "403 Not now");
    assert.equal(await get("/greet?name=Ada"), "200 Hello, Ada");
  } finally {
    await stop(); // SIGKILL would leave the server, which is a child of this process.
  }
});

test("next build opens no engine, and its server opens one and drains", async (t) => {
  const data = join(project.dir, "next/data");
  rmSync(data, { recursive: true, force: true, maxRetries: 5 });
  await project.node(next, "build", "next");
  assert.ok(!existsSync(data) && !existsSync(join(project.dir, "data")));
  process.env.NEXT_MANUAL_SIG_HANDLE = "1";
  const { get, stop } = await serve(t, "next", next, "start", "--hostname", "127.0.0.1");
  await until(() => existsSync(data));
  assert.equal(await get("/greet?name=Ada"), "200 Hello, Ada");
  assert.match(await get("/greet?name=spam"), /^403 /);
  assert.deepEqual(await stop(), [null, "SIGTERM"]);
});
