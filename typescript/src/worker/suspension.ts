// Detects that the machine was suspended. A suspension stops timers but not leases, so renewals may be late.

import { monotonic, recentLeaseTime } from "../clock.js";
import { sleep } from "./sync.js";
import { SUSPENSION_CHECK_INTERVAL } from "./timeouts.js";

/** A smaller change in the difference between the clocks is within their resolution. */
const MIN_SUSPENSION = 15;

const listeners = new Set<() => void>();
let checking = false;

/** Calls `listener` after each suspension, until it is removed. */
export function addSuspensionListener(listener: () => void): void {
  listeners.add(listener);
  if (!checking) void compareClocks();
}

export function removeSuspensionListener(listener: () => void): void {
  listeners.delete(listener);
}

async function compareClocks(): Promise<void> {
  checking = true;
  let offset = recentLeaseTime() - monotonic();
  while (listeners.size > 0) {
    await sleep(SUSPENSION_CHECK_INTERVAL);
    const current = recentLeaseTime() - monotonic();
    if (Math.abs(current - offset) < MIN_SUSPENSION) continue;
    offset = current;
    for (const listener of listeners) listener();
  }
  checking = false;
}
