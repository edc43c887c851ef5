// Messages to the program's thread.

import { parentPort } from "node:worker_threads";
import { monotonic } from "../clock.js";
import type { Message } from "../protocol.js";
import { awaitAtMost } from "./sync.js";

const WARNING_INTERVAL = 5000;
const MAX_LINGER = 5000;

const quietUntil = new Map<string, number>();
const batch: Message[] = [];
let cleanups = 0;

/** Posts a message, together with the others of this turn of the event loop. */
export function post(message: Message): void {
  if (!parentPort) return;
  batch.push(message);
  if (batch.length === 1) setImmediate(flush);
}

/** Posts a message and all earlier ones at once, which saves a turn of the event loop. */
export function postNow(message: Message): void {
  batch.push(message);
  flush();
}

function flush(): void {
  if (batch.length > 0) parentPort?.postMessage(batch.splice(0));
}

export function emitWarning(warning: string): void {
  post(["warning", warning]);
}

/** Emits a process warning, unless one of the same kind was emitted recently. An outage affects many calls at once. */
export function warn(kind: "acquire" | "deadlock" | "release" | "undo", warning: string): void {
  if (monotonic() < (quietUntil.get(kind) ?? 0)) return;
  quietUntil.set(kind, monotonic() + WARNING_INTERVAL);
  emitWarning(warning);
}

/** Keeps the process alive for a cleanup, but not for as long as an outage may last. */
export async function linger(cleanup: Promise<unknown>): Promise<void> {
  cleanups++;
  if (cleanups === 1) post(["busy", true]);
  await awaitAtMost(MAX_LINGER, cleanup);
  cleanups--;
  if (cleanups === 0) post(["busy", false]);
}
