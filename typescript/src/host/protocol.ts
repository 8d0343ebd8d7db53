/** The messages of the host protocol. docs/contribute/host-protocol.md specifies them. */

import type * as messages from "../generated/messages.js";

export type * from "../generated/messages.js";
export type {
  BeginEvent as Begin,
  CheckEvent as Check,
  ReplayedMessage as Replayed,
} from "../generated/messages.js";
export { HOST_FEATURES, PROTOCOL } from "../generated/messages.js";

export const MESSAGE_BYTES_MAX = 64 * 1024 * 1024;

/** A turn as a run's code reads it. Only a check has no `now`, and that reads no clock. */
export type Turn = messages.TurnMessage & { now: number; event: { effect?: messages.Effect } };

export type Incoming = Exclude<messages.HostMessage, messages.TurnMessage> | Turn;

export type AttemptNews = messages.StopMessage | messages.ClosingMessage | messages.WrittenMessage;

export type CallNews = messages.ReplyMessage | messages.ChunkMessage;

/** The members of a union that have an `id`, before the sender has chosen it. */
type Unnumbered<T> = T extends { id: number } ? Omit<T, "id"> : never;

/** A command that gets a result. */
export type Operation = Unnumbered<Exclude<messages.Command, messages.CancelCommand>>;

/** A message that gets a reply. */
export type Question = Unnumbered<Exclude<messages.ProgramMessage, messages.AbortMessage>>;
