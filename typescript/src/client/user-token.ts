/** The token that engines create for their user if no authentication is configured. */

import { readFileSync, statSync } from "node:fs";
import type { Socket } from "node:net";
import { homedir } from "node:os";
import { isAbsolute, join } from "node:path";

const LISTEN = "0A";
const found = new WeakMap<Socket, string>();

/**
 * Returns the token for a connected socket, or "" if there is none for it.
 *
 * The token opens all engines of this user, so only a local port of the same user may get it.
 */
export function userTokenFor(socket: Socket): string {
  let token = found.get(socket);
  if (token === undefined) {
    const isLoopback = /^(::1$|(::ffff:)?127\.)/.test(socket.remoteAddress ?? "");
    token = isLoopback ? readToken() : "";
    if (token && !isOwnPort(socket.remotePort ?? 0)) token = "";
    found.set(socket, token);
  }
  return token;
}

function readToken(): string {
  const state = process.env.XDG_STATE_HOME ?? "";
  try {
    const path = join(
      isAbsolute(state) ? state : join(homedir(), ".local/state"),
      "fusee/web-token",
    );
    const token = readFileSync(path, "latin1").trim();
    const isOwn = statSync(path).uid === (process.geteuid?.() ?? 0);
    return isOwn && /^\w+$/.test(token) ? token : "";
  } catch {
    return "";
  }
}

/** Returns whether only this user listens at a port. Only Linux tells. */
function isOwnPort(port: number): boolean {
  if (process.platform !== "linux") return true;
  const users = ["tcp", "tcp6"]
    .flatMap((name) => linesOf(`/proc/self/net/${name}`))
    .map((line) => line.trim().split(/\s+/))
    .filter(([, local, , state]) => state === LISTEN && portOf(local) === port)
    .map((fields) => Number(fields[7]));
  return users.length > 0 && users.every((user) => user === process.geteuid?.());
}

function portOf(address = ""): number {
  return Number.parseInt(address.slice(address.indexOf(":") + 1), 16);
}

function linesOf(path: string): string[] {
  try {
    return readFileSync(path, "latin1").split("\n");
  } catch {
    return []; // The machine has no IPv6.
  }
}
