// The clocks of the client, in milliseconds. All threads of a process read the same values.

import { uptime } from "node:os";

// Fake timers replace Date, performance and process.hrtime, but neither of these.
const processUptime = process.uptime;
const systemUptime = uptime;

/** Returns the time of timers. NTP may slew it, and on Linux it stops while the machine is suspended. */
export function monotonic(): number {
  return processUptime() * 1000;
}

/** Reading the uptime takes three system calls, so `recentLeaseTime` repeats it only after this time. */
const MAX_OFFSET_AGE = 10;

/** How far the time for leases is ahead of the monotonic clock, and when that was last measured. */
let offset = Number.NEGATIVE_INFINITY;
let offsetRead = Number.NEGATIVE_INFINITY;

/**
 * Returns the time for leases, which includes suspensions. It may be up to 10 ms behind another thread's.
 *
 * The uptime of Linux includes suspensions but is rounded down. Its largest lead over the monotonic clock is therefore
 * the best estimate of the difference between the two. On macOS, the monotonic clock is mach_continuous_time, which
 * already includes suspensions.
 */
export function leaseTime(): number {
  if (process.platform !== "linux") return monotonic();
  const sinceBoot = systemUptime() * 1000;
  const now = monotonic();
  offset = Math.max(offset, sinceBoot - now);
  offsetRead = now;
  return now + offset;
}

/**
 * Like `leaseTime`, but cheap. Just after a suspension it may return an earlier time, so it may start a lease but must
 * not confirm one to its holder.
 */
export function recentLeaseTime(): number {
  const now = monotonic();
  if (now - offsetRead < MAX_OFFSET_AGE) return now + offset;
  return leaseTime();
}
