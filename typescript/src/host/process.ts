/** The process of `fusee host`, and the lines on its pipes. */

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { deferred } from "../deferred.js";
import { EncodeError, EngineStopped, PayloadTooLarge } from "../errors.js";
import { knownText } from "../repeated-values.js";
import { setTimeout, whenSettled } from "../timers.js";
import { parseJson } from "../values.js";
import { cannotStart, hostCommand } from "./command.js";
import { type Command, type Incoming, MESSAGE_BYTES_MAX, type ProgramMessage } from "./protocol.js";

const LAST_WORDS_MAX = 2000;
const UNSENT_CHARACTERS_MAX = 64 * 1024;
/** A process that the host has started may keep its pipes open after the host has ended. */
const PIPES_GRACE_MS = 500;

/** `JSON.stringify` escapes only half a surrogate pair in this way. */
const BACKSLASH_OR_HALF_PAIR = /\\\\|(\\ud[89a-f]..)/g;

/** Half a surrogate pair would end the host. A caller gets an error, and any other text is mended. */
function wellFormed(line: string, message: ProgramMessage): string {
  const mended = line.replace(BACKSLASH_OR_HALF_PAIR, (all, half) => (half ? "\ufffd" : all));
  if (mended === line || !("id" in message)) return mended;
  throw new EncodeError(
    "a text of this call has half of a surrogate pair; call toWellFormed() on it",
  );
}

/** Returns the JSON of an object. If the text of one field is given, this does not write it again. */
function withField(fields: object, name: string, text: string | undefined): string {
  if (text === undefined) return JSON.stringify(fields);
  return `${JSON.stringify({ ...fields, [name]: undefined }).slice(0, -1)},"${name}":${text}}`;
}

const knownInput = (one: Command) => (one.type === "step" ? knownText(one.input) : undefined);

function textOf(message: ProgramMessage): string {
  if (message.type === "finish") return withField(message, "value", knownText(message.value));
  if (message.type !== "commands" || !message.commands?.some(knownInput)) {
    return JSON.stringify(message);
  }
  const commands = message.commands.map((one) => withField(one, "input", knownInput(one)));
  return withField(message, "commands", `[${commands.join()}]`);
}

export class HostProcess {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #ended = deferred<Error | undefined>();
  #unsent = "";
  #isFlushDue = false;
  #partialLine = "";
  #lastWords = "";

  constructor(
    command: string | readonly string[] | undefined,
    receive: (messages: Incoming[]) => void,
  ) {
    const [program = "", ...rest] = hostCommand(command);
    const child = spawn(program, [...rest, "host"]);
    this.#child = child;
    child.stdin.on("error", () => {}); // The end of the process reports a broken pipe.
    child.stdout.setEncoding("utf8").on("data", (text: string) => receive(this.#messagesOf(text)));
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      this.#lastWords = (this.#lastWords + text).slice(-LAST_WORDS_MAX);
      process.stderr.write(text);
    });
    child.on("error", (cause) => this.#ended.resolve(cannotStart(program, cause)));
    const end = (code: number | null, signal: string | null) => {
      const how = signal ? `was killed by ${signal}` : `has exited with code ${code}`;
      const words = this.#lastWords.trim() && `. Its last words:\n${this.#lastWords.trim()}`;
      this.#ended.resolve(code === 0 ? undefined : new EngineStopped(`the host ${how}${words}`));
    };
    child.on("close", end);
    child.on("exit", (code, signal) => setTimeout(end, PIPES_GRACE_MS, code, signal).unref());
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Resolves when the process has ended, with an error unless its exit code is 0. */
  get ended(): Promise<Error | undefined> {
    return this.#ended.promise;
  }

  /** Queues a message, so that one write carries many. Throws a `PayloadError`. */
  send(message: ProgramMessage): void {
    let line = `${textOf(message)}\n`;
    if (line.includes("\\ud")) line = wellFormed(line, message);
    if (line.length * 3 > MESSAGE_BYTES_MAX && Buffer.byteLength(line) > MESSAGE_BYTES_MAX) {
      throw new PayloadTooLarge(
        "these values have more than 64 MiB; store large data elsewhere; see docs/integrate/recipes.md#large-files",
      );
    }
    if (!this.#unsent && !this.#isFlushDue) whenSettled(() => this.flush());
    this.#unsent += line;
    if (this.#unsent.length > UNSENT_CHARACTERS_MAX) this.flush();
  }

  /** Calls a function that sends messages, and writes them at once. */
  sendNow(send: () => void): void {
    this.#isFlushDue = true;
    try {
      send();
    } finally {
      this.#isFlushDue = false;
      this.flush();
    }
  }

  /** Writes the queued messages now. */
  flush(): void {
    const { stdin } = this.#child;
    const text = this.#unsent;
    this.#unsent = "";
    if (text && stdin.writable) stdin.write(text);
  }

  /** Ends the host as a crash would, and has `ended` report the error. */
  kill(error: Error): void {
    this.#child.kill("SIGKILL");
    this.#child.stdin.destroy(); // Behind a launcher such as `uv run`, the signal misses the host.
    this.#ended.resolve(error);
  }

  #messagesOf(text: string): Incoming[] {
    const lines = text.split("\n");
    lines[0] = this.#partialLine + lines[0];
    this.#partialLine = lines.pop() as string;
    try {
      return lines.map((line) => parseJson(line) as Incoming);
    } catch (cause) {
      this.kill(new EngineStopped("the host has written a line that is no message", { cause }));
      return [];
    }
  }
}
