/** Serves the shop. The configuration makes it standalone, a replica of a group, or a worker. */

import { Engine } from "fusee";
import { createApp } from "./app.js";
import { checkout } from "./checkout.js";

// Without `dir`, the engine reads fusee.toml and the FUSEE_* variables.
const engine = await Engine.open({
  workflows: [checkout],
  diagnostics: { "start-input-differs": "ignore" }, // The shop answers such an order with 409.
});
const app = createApp(engine);
await app.listen({ host: process.env.HOST ?? "127.0.0.1", port: Number(process.env.PORT ?? 8000) });

for (const name of ["SIGINT", "SIGTERM"]) {
  // Close both together: the server waits for open requests, and the engine's close ends them.
  process.once(name, () => void Promise.all([app.close(), engine.close()]));
}

// If the host dies, this throws and ends the process, so that the service manager restarts both.
await engine.stopped;
