/** The calls for schedules, queues and limits. */

import { type Arguments, nameOf, type WorkflowRef } from "../definitions.js";
import {
  type Duration,
  durationOf,
  type Limit,
  type QueueSettings,
  type RunOptions,
  wireOptions,
} from "../options.js";
import { check, storable } from "../schema.js";
import { encode, forOtherLanguage } from "../values.js";
import { type Api, path } from "./api.js";
import type { LimitInfo, QueueInfo, ScheduleInfo, ScheduleSummary } from "./reports.js";

/** Returns the fields of a request that name a workflow and give its checked input. */
export function startOf(workflow: WorkflowRef<never, unknown>, given: unknown, api: Api): object {
  const name = nameOf(workflow, "workflow");
  // Python code has no schema to apply, so it gets the result of this one.
  const value = (workflow.hasNamedArguments ? check : storable)(workflow.schema, given, "input");
  if (value === undefined) return { workflow: name };
  // Another language reads its own types, so it misses no class or method of this one.
  const input = encode(value, "input", workflow.hasNamedArguments ? undefined : api.transport);
  return {
    workflow: name,
    input: workflow.hasNamedArguments ? forOtherLanguage(input) : { input },
  };
}

/** The times of a schedule. */
export type Calendar =
  | { cron: string; tz?: string; gap?: "shift" | "skip"; fold?: "first" | "last" | "both" }
  | { every: Duration; offset?: Duration }
  | { at: readonly Date[] };

/** What a schedule does at a time at which its last run is still open. */
export type Overlap =
  "skip" | "buffer_one" | "buffer_all" | "cancel_other" | "terminate_other" | "allow_all";

export interface ScheduleOptions
  extends Pick<
    RunOptions,
    "version" | "timeout" | "search" | "queue" | "queueKey" | "priority" | "queueTimeout"
  > {
  overlap?: Overlap;
  catchup?: Duration;
  jitter?: Duration;
  pauseOnFailure?: boolean;
  skip?: Calendar | readonly Calendar[];
  starts?: Date;
  ends?: Date;
  paused?: boolean;
  /** The headers of each run. A context propagator adds none. */
  headers?: Record<string, string>;
  reason?: string;
}

class Resource {
  constructor(
    protected readonly api: Api,
    private readonly root: string,
  ) {}

  protected send<T>(method: string, name: string, action = "", options: object = {}): Promise<T> {
    const body = method === "POST" || method === "PUT" ? wireOptions(options) : undefined;
    return this.api.report(method, this.root + path`/${name}` + action, { body });
  }
}

/**
 * The schedules of an engine.
 *
 * @example
 * ```ts
 * await engine.schedules.put("rent", { cron: "0 9 1 * *", tz: "Europe/Berlin" }, checkout, 990);
 * ```
 */
export class Schedules extends Resource {
  /** Creates or replaces a schedule, and returns whether it is new. */
  async put<Input>(
    name: string,
    when: Calendar | readonly Calendar[],
    workflow: WorkflowRef<Input, unknown>,
    ...[input, options]: Arguments<NoInfer<Input>, ScheduleOptions>
  ): Promise<boolean> {
    if (options?.jitter !== undefined) durationOf(options.jitter, "jitter"); // A retry's is a number.
    const body = { ...wireOptions({ when, ...options }), ...startOf(workflow, input, this.api) };
    return (await this.api.call<{ created: boolean }>("PUT", path`/schedules/${name}`, { body }))
      .created;
  }

  async list(): Promise<ScheduleSummary[]> {
    return (await this.api.report<{ schedules: ScheduleSummary[] }>("GET", "/schedules")).schedules;
  }

  describe(name: string): Promise<ScheduleInfo> {
    return this.send("GET", name);
  }

  /** Returns the next times of a schedule, without jitter. */
  async next(name: string, count?: number): Promise<Date[]> {
    const route = path`/schedules/${name}/next`;
    const { times } = await this.api.call<{ times: string[] }>("GET", route, { query: { count } });
    return times.map((time) => new Date(time));
  }

  async pause(name: string, reason?: string): Promise<void> {
    await this.send("POST", name, "/pause", { reason });
  }

  async resume(name: string, reason?: string): Promise<void> {
    await this.send("POST", name, "/resume", { reason });
  }

  /** Starts a run now, and returns its ID, or `null` if the overlap policy has started none. */
  async trigger(name: string, options: { overlap?: Overlap } = {}): Promise<string | null> {
    return (await this.send<{ id: string | null }>("POST", name, "/trigger", options)).id;
  }

  /**
   * Starts the runs of the schedule's times in a past period. With `repeat`, the times that have
   * had a run get another, under a new ID and new idempotency keys.
   */
  backfill(
    name: string,
    options: { start: Date; end: Date; overlap?: Overlap; repeat?: boolean },
  ): Promise<{ accepted: number; alreadyRun: number; skipped: number }> {
    return this.send("POST", name, "/backfill", options);
  }

  async delete(name: string): Promise<void> {
    await this.send("DELETE", name);
  }
}

/** The queues of an engine. */
export class Queues extends Resource {
  async list(): Promise<QueueInfo[]> {
    return (await this.api.report<{ queues: QueueInfo[] }>("GET", "/queues")).queues;
  }

  /** Changes a queue until `reset`. */
  async set(name: string, settings: QueueSettings): Promise<void> {
    await this.send("PUT", name, "", settings);
  }

  /** Returns to the settings in the code. */
  async reset(name: string): Promise<void> {
    await this.send("POST", name, "/reset");
  }

  /** Stops admitting runs until `resume`. */
  async pause(name: string, reason?: string): Promise<void> {
    await this.send("POST", name, "/pause", { reason });
  }

  async resume(name: string, reason?: string): Promise<void> {
    await this.send("POST", name, "/resume", { reason });
  }
}

/** The limits of an engine. */
export class Limits extends Resource {
  async list(): Promise<LimitInfo[]> {
    return (await this.api.report<{ limits: LimitInfo[] }>("GET", "/limits")).limits;
  }

  /** Changes a limit until `reset`. */
  async set(name: string, settings: Omit<Limit, "name">): Promise<void> {
    await this.send("PUT", name, "", settings);
  }

  /** Returns to the size in the code. */
  async reset(name: string): Promise<void> {
    await this.send("POST", name, "/reset");
  }
}
