/** A worker of the fleet that ships orders in `make demo-fleets`. Python starts its runs. */

import { appendFileSync } from "node:fs";
import { Engine, step, workflow } from "fusee";
import { pay } from "./payments.js";

type Paid = { order: string; charge: string };

const ship = step(
  "ship",
  (paid: Paid, s) => {
    // The demo checks where each step ran.
    const { STEP_LOG, FUSEE_WORKER_NAME } = process.env;
    const note = { process: FUSEE_WORKER_NAME, step: "ship", key: s.key, attempt: s.attempt };
    if (STEP_LOG) appendFileSync(STEP_LOG, `${JSON.stringify(note)}\n`);
    return pay("capture", paid, s);
  },
  { retry: { attempts: 8, initial: "20ms", max: "300ms" }, timeout: "5s" },
);

const shipment = workflow("shipment", (ctx, paid: Paid) => ctx.step(ship, paid));

// FUSEE_DIR names the servers, and FUSEE_FLEET this worker's fleet.
const engine = await Engine.open({ workflows: [shipment] });
await engine.stopped;
