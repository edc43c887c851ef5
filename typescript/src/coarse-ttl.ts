// Checks a TTL against the resolution of the time for leases.

import { COARSE_RESOLUTION } from "./clock.js";
import { InvalidRequestError } from "./errors.js";
import { leaseDuration } from "./lease.js";
import { readUptimeFile, UPTIME_FILE } from "./uptime.js";

/** A coarse clock can shorten a lease by twice its resolution. The rest must leave time for a renewal. */
const MIN_RELIABLE_TTL = 5 * COARSE_RESOLUTION;

/** A renewal gets half of the lease. With a shorter one, an ordinary delay of a commit or a timer loses the lock. */
const MIN_RENEWABLE_LEASE = 100;

const warnedOutcomes = new Set<string>();

/** Rejects a TTL that leaves no lease on a coarse clock, and warns if it leaves little time to renew. */
export function checkCoarseTTL(ttl: number, windDown: number): void {
  if (ttl - windDown >= MIN_RELIABLE_TTL) return;
  const cause = "because the clock for leases counts whole seconds";
  const remedy = `use a ttl of at least ${MIN_RELIABLE_TTL + windDown} ms, or ${fineClockRemedy()}`;
  const lease = leaseDuration(ttl - windDown);
  if (lease <= 0) throw new InvalidRequestError(`ttl of ${ttl} ms leaves no safe lease, ${cause}: ${remedy}`);
  const outcome = lease < MIN_RENEWABLE_LEASE ? "cannot be kept for long" : "may be lost early";
  if (warnedOutcomes.has(outcome)) return;
  warnedOutcomes.add(outcome);
  process.emitWarning(`a lock with a ttl of ${ttl} ms ${outcome}, ${cause}: ${remedy}`, "SemaWarning");
}

function fineClockRemedy(): string {
  if (process.platform !== "linux") return "use Node.js";
  if (readUptimeFile() !== undefined) return `upgrade lxcfs, whose ${UPTIME_FILE} has no fractions`;
  if (process.versions.deno) return `let the process read ${UPTIME_FILE}, for which Deno needs --allow-all`;
  return `let the process read ${UPTIME_FILE}`;
}
