import { type Engine, step, workflow } from "fusee";

// begin steps/serve
const encode = step("encode", (film: string) => `${film}.mp4`, { pool: "heavy" });

export const publish = workflow("publish", (ctx, film: string) => ctx.step(encode, film));

export async function takeWork(engine: Engine) {
  await engine.serve({ pools: ["heavy"], steps: [encode], slots: 4 });
}
// end steps/serve
