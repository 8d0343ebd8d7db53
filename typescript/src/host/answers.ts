/** Sends the answers to turns. Several share a write, because each write wakes the host. */

import type { Json } from "../values.js";
import type { Answer } from "../workflow/execution.js";
import type { HostProcess } from "./process.js";
import type { CommandsMessage } from "./protocol.js";

/** The host applies one group while the program takes the turns of the next. */
const HELD_MAX = 16;
const TOO_LARGE = "values of over 64 MiB in one turn; make fewer calls at a time";

/** After any other command, the host may have another event for the run than the next result. */
const BATCHED_COMMANDS = new Set([
  "step",
  "sleep",
  "now",
  "random",
  "uuid",
  "patched",
  "search",
  "write",
  "status",
  "log",
]);

/** Returns whether the program may take the next result of a batch after this answer. */
export function allowsMore({ commands, hold }: Answer): boolean {
  return !hold && commands.every(({ type }) => BATCHED_COMMANDS.has(type));
}

/** Leaves out the input of an early turn's first step that passes on the turn's result. */
export function omitResult({ commands }: Answer, result: Json): void {
  const step = commands.find((one) => one.type === "step" && one.input === result);
  if (step) Object.assign(step, { input: undefined, passes_result: true });
}

type Held = Answer & Pick<CommandsMessage, "run" | "early" | "more">;

export class Answers {
  readonly #host: HostProcess;
  readonly #drop: (run: number) => void;
  #held: Held[] = [];

  /** `drop` evicts the code of a run whose answer is too large to send. */
  constructor(host: HostProcess, drop: (run: number) => void) {
    this.#host = host;
    this.#drop = drop;
  }

  add(answer: Held): void {
    if (this.#held.push(answer) >= HELD_MAX) this.flush();
  }

  /** Queues the answers for the host's next write. */
  send(): void {
    for (const answer of this.#held.splice(0)) {
      try {
        this.#send(answer);
      } catch {
        // The rest of a batch still follows, but the host has held the run before it reads that.
        this.#drop(answer.run);
        this.#send({ ...answer, commands: [], hold: TOO_LARGE });
      }
    }
  }

  flush(): void {
    if (this.#held.length > 0) this.#host.sendNow(() => this.send());
  }

  #send(answer: Held): void {
    this.#host.send({ type: "commands", ...answer });
  }
}
