/** Approvals by the ID of their tool call, because the AI SDK draws another `approvalId` on each replay. */

import type { AssistantContent, ModelMessage, ToolContent, ToolModelMessage } from "ai";

/** A tool call that waits for a decision. It is the same on each replay. */
export interface ApprovalRequest {
  toolCallId: string;
  toolName: string;
  input: unknown;
}

/** Whether a tool call may run. The model gets the reason of a refusal. */
export type ApprovalDecision = boolean | { approved: boolean; reason?: string };

type Part = Exclude<AssistantContent, string>[number] | ToolContent[number];
type ToolCall = Extract<Part, { type: "tool-call" }>;

function partsOf(message: ModelMessage): Part[] {
  const hasParts = message.role === "assistant" || message.role === "tool";
  return hasParts && Array.isArray(message.content) ? message.content : [];
}

/** Calls a function for each part, with the tool call that the part's approval is about, if any. */
function mapParts<T>(
  messages: readonly ModelMessage[],
  change: (part: Part, call: ToolCall | undefined) => T,
): T[][] {
  if (!Array.isArray(messages)) throw new TypeError("pass the list of messages, not the result");
  // Some providers use an ID again in a later turn, so the latest call of an ID counts.
  const byCallId = new Map<string, ToolCall>();
  const byApprovalId = new Map<string, ToolCall | undefined>();
  return messages.map((message) =>
    partsOf(message).map((part) => {
      if (part.type === "tool-call") byCallId.set(part.toolCallId, part);
      if (part.type === "tool-approval-request") {
        byApprovalId.set(part.approvalId, byCallId.get(part.toolCallId));
      }
      return change(part, "approvalId" in part ? byApprovalId.get(part.approvalId) : undefined);
    }),
  );
}

/**
 * Returns a copy of messages that is the same on each replay, because each random `approvalId` has
 * become the ID of its tool call. Such messages can be the input of a step, a child or the next run.
 */
export function stableMessages<Message extends ModelMessage>(
  messages: readonly Message[],
): Message[] {
  const contents = mapParts(messages, (part, call) =>
    // A provider that runs the tool has chosen the ID, and needs it back.
    call && !call.providerExecuted ? { ...part, approvalId: call.toolCallId } : part,
  );
  return messages.map((message, at) =>
    contents[at]?.length ? { ...message, content: contents[at] } : message,
  );
}

/**
 * Calls `decide` for each unanswered approval request of a conversation, one after the other.
 *
 * Returns the message to append before the next call of the model, or `undefined` if nothing waits.
 */
export async function answerApprovals(
  messages: readonly ModelMessage[],
  decide: (request: ApprovalRequest) => ApprovalDecision | PromiseLike<ApprovalDecision>,
): Promise<ToolModelMessage | undefined> {
  const waiting = new Map<string, ToolCall>();
  mapParts(messages, (part, call) => {
    if (part.type === "tool-approval-request" && call) waiting.set(part.approvalId, call);
    if (part.type === "tool-approval-response") waiting.delete(part.approvalId);
  });
  const content: ToolContent = [];
  for (const [approvalId, { toolCallId, toolName, input, providerExecuted }] of waiting) {
    const decision = await decide({ toolCallId, toolName, input });
    const { approved, reason } =
      typeof decision === "boolean" ? { approved: decision, reason: undefined } : { ...decision };
    if (typeof approved !== "boolean") {
      throw new TypeError(
        `the decision on ${toolName} must be true, false or { approved, reason }; if a wait has` +
          " timed out, return false",
      );
    }
    content.push({
      type: "tool-approval-response",
      approvalId,
      approved,
      reason,
      providerExecuted,
    });
  }
  return content.length > 0 ? { role: "tool", content } : undefined;
}
