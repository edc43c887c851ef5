// A grant that arrives late may be old, because the cluster may have made it at any time since the first request.
// Its lease therefore starts with a renewal.

import { monotonic, recentLeaseTime } from "../clock.js";
import { NotHeldError, UnavailableError } from "../errors.js";
import { type AcquireState, isTransient } from "./attempt.js";
import { Renewal } from "./renewal.js";
import type { Hold } from "./session.js";
import * as timeouts from "./timeouts.js";

/** An acquire fails if this many of its grants expire before the client can renew them. */
const MAX_EXPIRED_GRANTS = 3;
/** A confirmation is repeated if its response leaves too little of the lease, until this many have been slow. */
const MAX_SLOW_CONFIRMATIONS = 3;

/** Renews a grant until it has a lease. It rejects with a NotHeldError if another attempt should follow. */
export async function confirmGrant(state: AcquireState, hold: Hold): Promise<Renewal> {
  const { session, scope } = state;
  const { ttl } = state.request;
  let slowConfirmations = 0;
  for (;;) {
    const sent = recentLeaseTime();
    const renewal = new Renewal(session, hold, sent, ttl);
    const deadline = Math.max(state.deadline(0), monotonic() + timeouts.RESPONSE_TIME);
    try {
      await renewal.confirm(deadline, scope);
      scope.check();
    } catch (error) {
      renewal.stop();
      if (error instanceof NotHeldError) countExpiredGrant(state);
      if (!isTransient(error) || state.waitLeft <= 0) throw error;
      continue;
    }
    const slow = recentLeaseTime() - sent >= (2 * ttl) / 3;
    if (slow) slowConfirmations++;
    // After the last try, the holder's first check rejects a lease that has lapsed.
    if (!slow || slowConfirmations === MAX_SLOW_CONFIRMATIONS) return renewal;
    renewal.stop();
  }
}

function countExpiredGrant(state: AcquireState): void {
  state.expiredGrants++;
  if (state.expiredGrants < MAX_EXPIRED_GRANTS) return;
  const message = "the lock expires before the response arrives: use a longer TTL";
  throw new UnavailableError(message, { lockName: state.name });
}
