// Tracks the locks under which code runs, so that the leader can report deadlocks among nested waits.

import { AsyncLocalStorage } from "node:async_hooks";
import type { HeldLock } from "./lock.js";

const MAX_ENTRIES = 32;
const MAX_BYTES = 4096;

const enclosing = new AsyncLocalStorage<{ cluster: string; lock: HeldLock }[]>();

function stillHeld() {
  return enclosing.getStore()?.filter(({ lock }) => lock.held) ?? [];
}

export function runUnder<T>(cluster: string, lock: HeldLock, work: () => T): T {
  return enclosing.run([...stillHeld(), { cluster, lock }], work);
}

/** Returns the Sema-Under header for a cluster. If the locks exceed its limits, the innermost are kept. */
export function underHeader(cluster: string): string {
  const entries = stillHeld()
    .filter((entry) => entry.cluster === cluster)
    .flatMap(({ lock }) => lock.parts.map(({ name }) => `${lock.token}:${encodeURIComponent(name)}`))
    .slice(-MAX_ENTRIES);
  while (entries.join().length > MAX_BYTES) entries.shift();
  return entries.join();
}
