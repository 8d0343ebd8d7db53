/** The workflow of one chat. It answers each question with an agent of the AI SDK. */

import { type ModelMessage, stepCountIs, streamText, tool } from "ai";
import { CancelledError, signal, stream, workflow } from "fusee";
import { durableModel, durableTools } from "fusee/ai";
import { z } from "zod";
import { model } from "./model.js";

/** The model sees this many earlier questions, each with its answer. */
const EXCHANGES_MAX = 20;

export interface Entry {
  kind: "question" | "tool" | "error" | "done";
  text: string;
}

export const question = signal<string>("question");
/** All that the page shows. A string is a piece of an answer. */
export const transcript = stream<string | Entry>("transcript");

const weather = tool({
  description: "Returns today's weather in a city.",
  inputSchema: z.object({ city: z.string() }),
  execute: async ({ city }) => `${city} has rain at ${Math.round(Math.random() * 20)} °C`,
});

export const chat = workflow(
  "chat",
  async (ctx, exchanges: ModelMessage[][]): Promise<never> => {
    while (!ctx.shouldContinueAsNew) {
      const text = await ctx.waitFor(question);
      ctx.write(transcript, { kind: "question", text });
      const asked: ModelMessage = { role: "user", content: text };
      const errors: unknown[] = [];
      const result = streamText({
        model: durableModel(ctx, model, { tokens: transcript, timeout: "5m" }),
        tools: durableTools(ctx, { weather }),
        messages: [...exchanges.flat(), asked],
        stopWhen: stepCountIs(5),
        abortSignal: ctx.signal,
        onError({ error }) {
          errors.push(error);
        },
        // A replay calls this again, but does not repeat ctx.write.
        onStepFinish({ staticToolResults }) {
          for (const { output } of staticToolResults) {
            ctx.write(transcript, { kind: "tool", text: output });
          }
        },
      });
      try {
        const exchange = [asked, ...(await result.responseMessages)];
        if (errors.length === 0) exchanges = [...exchanges, exchange].slice(-EXCHANGES_MAX);
      } catch (error) {
        if (error instanceof CancelledError) throw error;
        errors.push(error);
      }
      if (errors.length > 0) {
        ctx.write(transcript, { kind: "error", text: `The model gave no answer: ${errors[0]}` });
      }
      ctx.write(transcript, { kind: "done", text: "" });
    }
    return ctx.continueAsNew(exchanges);
  },
  { stopOnCancel: true },
);
