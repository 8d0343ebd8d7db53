/** What the engine reports about runs, schedules, queues and limits. Times are ISO 8601 texts. */

export type RunStatus =
  "running" | "completed" | "failed" | "cancelled" | "terminated" | "timed_out" | "continued";

/** What an open run is doing. */
export type OpenState =
  "active" | "delayed" | "finishing" | "held" | "paused" | "queued" | "retrying" | "waiting";

interface RunFields {
  id: string;
  ordinal: number;
  workflow: string;
  version: string;
  status: RunStatus;
  state: OpenState | null;
  /** Why the engine holds the run, if it does. */
  held: string | null;
  startedAt: string;
  closedAt: string | null;
  error: string | null;
}

/** One row of a list of runs. */
export interface RunSummary extends RunFields {
  attributes: Record<string, unknown>;
  step: string | null;
  attempt: number | null;
  errorType: string | null;
}

/** The description of a run. */
export interface RunInfo extends RunFields {
  heldText: string | null;
  cancelRequested: boolean;
  paused: boolean;
  pending: PendingOperation[];
  unreadSignals: Record<string, number>;
  memo: Record<string, unknown>;
  search: Record<string, unknown>;
  statusText: string | null;
  parent: string | null;
  children: { id: string; ordinal: number }[];
  patches: string[];
  queue: string | null;
  continuedAs: number | null;
  closeReason: string | null;
}

/** Linked runs in depth-first order. `isCut` says that there were too many to list. */
export interface RunTree {
  branches: { depth: number; id: string; ordinal: number | null; run: RunInfo | null }[];
  isCut: boolean;
}

/** An operation that a run waits for. */
export interface PendingOperation {
  position: number;
  kind: string;
  name: string;
  attempt: number;
  nextAt: string | null;
  lastError: string | null;
  details: string | null;
  pool: string | null;
}

/** An operation in a run's journal. Its input and its outcome are texts. */
export interface JournalEntry {
  position: number;
  kind: string;
  name: string;
  input: string;
  outcome: string | null;
  status: string;
  at: string;
  attempts: number;
  errors: string[];
}

/** What a retry or a reset has done, or with `dryRun` would do. */
export interface ResetResult {
  ordinal: number;
  position: number;
  repeated: { position: number; what: string; state: string; keepsKey: boolean }[];
  repeatedCount: number;
}

/** One row of the list of schedules. */
export interface ScheduleSummary {
  name: string;
  workflow: string;
  when: string;
  overlap: string;
  isPaused: boolean;
  nextAt: string | null;
  running: number;
  waiting: number;
  started: number;
  failedStarts: number;
  lastStatus: string;
}

/** The description of a schedule. */
export interface ScheduleInfo extends ScheduleSummary {
  input: string;
  upcoming: string[];
  runningIds: string[];
  recentIds: string[];
  startError: string;
}

/** The settings and the counts of a queue. */
export interface QueueInfo {
  name: string;
  concurrency: number | null;
  concurrencyPerKey: number | null;
  rate: number | null;
  maxWaiting: number | null;
  isPaused: boolean;
  waiting: number;
  running: number;
  admitted: number;
}

/** The size and the counts of a limit. */
export interface LimitInfo {
  name: string;
  kind: "concurrency" | "rate";
  size: number;
  inUse: number;
  waiting: number;
  granted: number;
}
