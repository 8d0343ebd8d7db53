/** What the engine reports about runs, schedules, queues and limits. Times are ISO 8601 texts. */

export type {
  JournalEntry,
  LimitInfo,
  OpenState,
  PendingOperation,
  QueueInfo,
  ResetResult,
  RunInfo,
  RunStatus,
  RunSummary,
  RunTree,
  ScheduleInfo,
  ScheduleSummary,
} from "../generated/reports.js";
