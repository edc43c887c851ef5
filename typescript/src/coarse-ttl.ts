// Checks a TTL against the resolution of the time for leases.

import { COARSE_RESOLUTION } from "./clock.js";
import { InvalidRequestError } from "./errors.js";
import { leaseDuration } from "./lease.js";
import { UPTIME_FILE } from "./uptime.js";

/** A coarse clock can shorten a lease by twice its resolution. The rest must leave time for a renewal. */
const MIN_RELIABLE_TTL = 5 * COARSE_RESOLUTION;

let warned = false;

/** Rejects a TTL that leaves no lease on a coarse clock, and warns once of one that leaves little time to renew. */
export function checkCoarseTTL(ttl: number, windDown: number): void {
  if (ttl - windDown >= MIN_RELIABLE_TTL) return;
  const cause = "because the clock for leases counts whole seconds";
  const remedy = `use a ttl of at least ${MIN_RELIABLE_TTL + windDown} ms, or ${fineClockRemedy()}`;
  const leavesLease = leaseDuration(ttl - windDown) > 0;
  if (!leavesLease) throw new InvalidRequestError(`ttl of ${ttl} ms leaves no safe lease, ${cause}: ${remedy}`);
  if (warned) return;
  warned = true;
  process.emitWarning(`a lock with a ttl of ${ttl} ms may be lost early, ${cause}: ${remedy}`, "SemaWarning");
}

function fineClockRemedy(): string {
  if (process.platform !== "linux") return "use Node.js";
  if (process.versions.deno) return `let the process read ${UPTIME_FILE}, for which Deno needs --allow-all`;
  return `let the process read ${UPTIME_FILE}`;
}
