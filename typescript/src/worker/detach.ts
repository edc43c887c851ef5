import { monotonic } from "../clock.js";
import { NotHeldError } from "../errors.js";
import { lossError } from "../lease.js";
import { creationTime, differ } from "./renewal.js";
import type { Hold, Session } from "./session.js";
import type { Scope } from "./sync.js";
import { CALL_TIME } from "./timeouts.js";

/** Renews a lock for the last time. It rejects with a `LockLostError` if the token must not be handed on. */
export async function detach(
  session: Session,
  name: string,
  token: bigint,
  createdAt: number,
  scope: Scope,
): Promise<void> {
  let renewed: Hold;
  try {
    renewed = await session.renew(name, token, { deadline: monotonic() + CALL_TIME, scope });
  } catch (error) {
    throw error instanceof NotHeldError ? lossError(name, "gone") : error;
  }
  if (differ(createdAt, creationTime(renewed))) throw lossError(name, "replaced");

  // A renewal also succeeds during the grace period of a revocation. An unknown reason counts as a revocation.
  const { cutoff } = renewed;
  if (!cutoff) return;
  if (cutoff.reason !== "maximum") throw lossError(name, "revoked");
  if (cutoff.renewableFor === 0) throw lossError(name, "maximum");
}
