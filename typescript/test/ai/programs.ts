/** Programs of the AI SDK that run both plainly and in a workflow. */

import * as ai from "ai";
import { type Context, type Run, type StreamEvent, stream, voids } from "fusee";
import { answerApprovals, durableModel, durableTools, stableMessages } from "fusee/ai";
import { z } from "zod";
import { type modelAt, type PlannedCall, plan } from "./model-server.js";

export const tokens = stream<string>("tokens");
export const inputSchema = z.object({ city: z.string() });
export const call = (city: string, tool = "weather"): PlannedCall => [tool, { city }];
export const stopWhen = ai.stepCountIs(9);

type Effect = (city: string, call: { toolCallId: string }) => void;

export function toolsWith(effect: Effect = () => {}) {
  async function look({ city }: { city: string }, call: { toolCallId: string }) {
    effect(city, call);
    if (city === "Nowhere") throw new RangeError("no such city");
    return { city, rain: true };
  }
  return {
    weather: ai.tool({ inputSchema, execute: look }),
    guarded: ai.tool({ inputSchema, execute: look, needsApproval: true }),
    gradual: ai.tool({
      inputSchema,
      async *execute(input, call) {
        yield "looking";
        yield await look(input, call);
      },
    }),
  };
}

export interface Parts {
  model: ReturnType<typeof modelAt>;
  tools: ReturnType<typeof toolsWith>;
}

export const durable = <Input>(ctx: Context<Input>, { model, tools }: Parts): Parts => ({
  model: durableModel(ctx, model, { tokens }),
  tools: durableTools(ctx, tools, { atMostOnce: false }),
});

interface Result {
  text: string | PromiseLike<string>;
  totalUsage: ai.LanguageModelUsage | PromiseLike<ai.LanguageModelUsage>;
}

async function outcome(pending: Result | PromiseLike<Result>) {
  const result = await pending;
  return [await result.text, (await result.totalUsage).totalTokens];
}

/** Version 6 has these messages under `response`. */
export async function messagesOf(result: { response: unknown }): Promise<ai.ModelMessage[]> {
  return (await Object(result).responseMessages) ?? Object(await result.response).messages;
}

const asking = (...turns: PlannedCall[][]) => ({ prompt: plan(...turns), stopWhen });

async function approving(parts: Parts, isStreamed: boolean) {
  const content = plan(
    [call("Rome", "guarded"), call("Graz", "guarded"), call("Pisa")],
    [call("Linz", "guarded")],
  );
  const messages: ai.ModelMessage[] = [{ role: "user", content }];
  const asked: unknown[] = [];
  for (;;) {
    const options = { ...parts, messages, stopWhen };
    const result = isStreamed ? ai.streamText(options) : await ai.generateText(options);
    messages.push(...stableMessages(await messagesOf(result)));
    const answers = await answerApprovals(messages, (request) => {
      asked.push(request);
      return Object(request.input).city !== "Graz" || { approved: false, reason: "too far" };
    });
    if (!answers) {
      return [await result.text, asked, JSON.stringify(messages).match(/"approvalId":"[^"]*"/g)];
    }
    messages.push(answers);
  }
}

export const PROGRAMS: Record<string, (parts: Parts) => Promise<unknown[]>> = {
  parallel: (parts) =>
    outcome(ai.generateText({ ...parts, ...asking([call("Oslo"), call("Nowhere")]) })),
  async streaming(parts) {
    const result = ai.streamText({ ...parts, ...asking([call("Bern", "gradual"), call("Bonn")]) });
    let text = "";
    for await (const delta of result.textStream) text += delta;
    return [text, ...(await outcome(result))];
  },
  agent: (parts) =>
    outcome(new ai.ToolLoopAgent(parts).generate({ prompt: plan([call("Kiel")], [call("Riga")]) })),
  streamingAgent: (parts) =>
    outcome(new ai.ToolLoopAgent(parts).stream({ prompt: plan([call("Nowhere")]) })),
  async structured({ model }) {
    const output = ai.Output.object({ schema: z.object({ hash: z.string() }) });
    const whole = await ai.generateText({ model, output, prompt: "whole" });
    return [whole.output, await ai.streamText({ model, output, prompt: "streamed" }).output];
  },
  mistakenModel: (parts) =>
    outcome(ai.generateText({ ...parts, ...asking([["weather", {}], call("Oslo", "missing")]) })),
  subagent(parts) {
    // This tool is not wrapped, so it is workflow code.
    const research = ai.tool({ inputSchema, execute: () => PROGRAMS.parallel?.(parts) });
    const tools = { research };
    return outcome(ai.generateText({ ...parts, tools, ...asking([call("Bern", "research")]) }));
  },
  approvals: (parts) => approving(parts, false),
  streamingApprovals: (parts) => approving(parts, true),
};

/** Returns the text that a reader of a finished run's tokens is left with. */
export async function textOf(run: Pick<Run, "read">): Promise<string> {
  let items: Extract<StreamEvent<string>, { type: "item" }>[] = [];
  for await (const event of run.read(tokens, { restarts: "all" })) {
    items = event.type === "item" ? [...items, event] : items.filter((one) => !voids(event, one));
  }
  return items.map(({ value }) => value).join("");
}
