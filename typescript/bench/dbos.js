/** DBOS on PostgreSQL, the only database of its TypeScript SDK. */

import { createRequire } from "node:module";

/** Twice the default, so that more commits share a flush. */
const CONNECTIONS = 20;

export async function start({ cache, url }, countDown) {
  const { DBOS } = createRequire(`${cache}/dbos-node-sdk/`)("@dbos-inc/dbos-sdk");
  const counted = DBOS.registerStep(countDown, { name: "count_down" });
  const chain = DBOS.registerWorkflow(
    async (first) => {
      let steps = 0;
      for (let left = first; left > 0; steps++) left = await counted(left);
      return steps;
    },
    { name: "chain" },
  );
  DBOS.setConfig({
    name: "bench",
    systemDatabaseUrl: url,
    systemDatabasePoolSize: CONNECTIONS,
    enableOTLP: false,
    tracingEnabled: false,
    runAdminServer: false,
    logLevel: "error",
  });
  await DBOS.launch();
  // A direct call returns the result without polling for it.
  return { run: (_id, steps) => chain(steps) };
}
