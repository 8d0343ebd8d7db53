/** Agents of the AI SDK in a real process that is killed at each effect. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { modelServer } from "./ai/model-server.js";
import { PROGRAMS, toolsWith } from "./ai/programs.js";
import { Program, temporaryDirectory } from "./support.js";

const LIFE = fileURLToPath(new URL("ai/life.js", import.meta.url));

for (const name of ["streaming", "approvals"]) {
  test(`the program ${name} repeats only the calls that a kill has cut off`, async (t) => {
    const [dir, server] = [temporaryDirectory(t), await modelServer(t)];
    const cities: string[] = [];
    const tools = toolsWith((city) => cities.push(city));
    const expected = await PROGRAMS[name]?.({ model: server.model, tools });
    const requests = server.requests.splice(0);

    writeFileSync(`${dir}/effects`, "");
    const live = () => new Program(t, process.execPath, [LIFE, dir, server.url, name]);
    for (let kills = requests.length + cities.length; kills > 0; kills--) {
      assert.deepEqual(await live().ended, [null, "SIGKILL"]);
    }
    const last = live();
    assert.deepEqual(await last.ended, [0, null]);

    assert.deepEqual(JSON.parse(last.lines.join()), [[expected], expected?.[0]]);
    assert.deepEqual(
      server.requests,
      requests.flatMap((request) => [request, request]),
    );
    const effects = new Set(readFileSync(`${dir}/effects`, "utf8").match(/^(?!model ).+$/gm));
    assert.deepEqual([...effects].map((one) => one.split(" ")[0]).sort(), cities.sort());
    assert.equal(new Set([...effects].map((one) => one.split(" ")[1])).size, cities.length);
  });
}
