// The clocks of the client, in milliseconds. Only the time for leases may be compared between threads.

import { performance } from "node:perf_hooks";
import { clockSource, systemUptime } from "./uptime.js";

// Fake timers replace Date, performance and process.hrtime, but neither process.uptime nor os.uptime.
const processUptime = process.versions.deno ? denoUptime() : process.uptime;

/** Returns a substitute for Deno's `process.uptime`, which calls the global `performance.now`, even a fake one. */
function denoUptime(): () => number {
  const { now } = Object.getPrototypeOf(performance) as typeof performance;
  return () => now.call(performance) / 1000;
}

/** The resolution of the time for leases if it is far above the usual 10 ms, and otherwise 0. */
export const COARSE_RESOLUTION = clockSource.kind === "coarse" ? 1000 : 0;

/** Returns the time of timers. NTP may slew it, and it may stop while the machine is suspended. */
export function monotonic(): number {
  return processUptime() * 1000;
}

/** Reading the uptime takes three system calls, so `recentLeaseTime` repeats it only after this time. */
const MAX_OFFSET_AGE = 10;

/** How far the time for leases is ahead of the monotonic clock, and when that was last measured. */
let offset = Number.NEGATIVE_INFINITY;
let offsetRead = Number.NEGATIVE_INFINITY;

/**
 * Returns the time for leases, which includes suspensions. It may be up to its resolution behind another thread's.
 *
 * The uptime includes suspensions but advances in steps. Its largest lead over the monotonic clock is therefore the
 * best estimate of the difference between the two. In Node.js on macOS, the monotonic clock is mach_continuous_time,
 * which already includes suspensions.
 */
export function leaseTime(): number {
  if (clockSource.kind === "monotonic") return monotonic();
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
