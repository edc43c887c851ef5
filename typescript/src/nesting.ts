// Tracks the locks under which code runs, to detect a wait for an enclosing lock, and so that the leader can report
// deadlocks among nested waits.

import { AsyncLocalStorage } from "node:async_hooks";
import { InvalidRequestError } from "./errors.js";
import type { HeldLock } from "./lock.js";
import { fit, partsOf } from "./parts.js";
import type { AcquireFields } from "./protocol.js";

const MAX_ENTRIES = 32;
const MAX_BYTES = 4096;

export interface Enclosing {
  readonly cluster: string;
  readonly lock: HeldLock;
  readonly fields: AcquireFields;
  warned?: boolean;
}

/**
 * One `withLock` call, which must clear `entry` when it ends. A lock retains the context of its acquire, so a job that
 * schedules its next run under its lock would otherwise retain the locks of all earlier runs.
 */
export interface Frame {
  entry: Enclosing | undefined;
}

const storage = new AsyncLocalStorage<Frame[]>();

/** Returns the locks of the running `withLock` calls around the caller, outermost first. Some may no longer be held. */
export function enclosing(): Enclosing[] {
  const frames = storage.getStore() ?? [];
  return frames.map(({ entry }) => entry).filter((entry) => entry !== undefined);
}

export function runUnder<T>(frame: Frame, work: () => T): T {
  const inherited = storage.getStore() ?? [];
  const frames = inherited.filter(({ entry }) => entry !== undefined);
  frames.push(frame);
  return storage.run(frames, work);
}

/** Runs background work, which must not inherit the locks of its caller. */
export function runOutsideLocks<T>(work: () => T): T {
  return storage.run([], work);
}

/** Returns the Sema-Under header. If the locks exceed its limits, the innermost are kept. */
export function underHeader(outer: Enclosing[]): string {
  const entries = outer
    .flatMap(({ lock }) => lock.parts.map(({ name }) => `${lock.token}:${encodeURIComponent(name)}`))
    .slice(-MAX_ENTRIES);
  while (entries.join().length > MAX_BYTES) entries.shift();
  return entries.join();
}

/**
 * Warns, or throws if `reject` is set, if the enclosing locks alone keep a request from being granted. The wait may
 * still succeed, because work that `withLock` does not await inherits its context.
 */
export function checkNested(outer: Enclosing[], fields: AcquireFields, reject: boolean): void {
  for (const part of partsOf(fields)) {
    const sameName = (entry: Enclosing) => partsOf(entry.fields).filter(({ name }) => name === part.name);
    const holder = outer.findLast((entry) => sameName(entry).length > 0);
    if (!holder) continue;
    const heldParts = outer.flatMap(sameName);
    if (fit([part, ...heldParts])) continue;
    const message =
      `lock ${JSON.stringify(part.name)} is requested inside a withLock call that holds it: ` +
      "locks are not reentrant, so pass the held lock to the inner code";
    if (reject) throw new InvalidRequestError(message, { lockName: part.name });
    if (!holder.warned) process.emitWarning(`${message}. This wait ends only after that call has.`, "SemaWarning");
    holder.warned = true;
  }
}
