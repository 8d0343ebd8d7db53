/**
 * Durable agents with the AI SDK. Its loop runs as workflow code, and {@link durableModel} and
 * {@link durableTools} make a step of each request to the model and of each tool call.
 *
 * @module fusee/ai
 */

export {
  type ApprovalDecision,
  type ApprovalRequest,
  answerApprovals,
  stableMessages,
} from "./ai/approvals.js";
export { type DurableModelOptions, durableModel } from "./ai/model.js";
export { durableTools, stepOf } from "./ai/tools.js";
