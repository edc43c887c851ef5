// @ts-check
// Describes the TTL and the last renewal of a holder.

import { between, duration, parseDuration, preciseDuration } from './time.js';

/** @import { Holder } from './api.js' */

/** Returns "" for a lock without a TTL. @param {Holder} holder */
export const ttlOf = ({ expiresAt, timeout }) => (expiresAt ? preciseDuration(parseDuration(timeout)) : '');

/** Returns the time since the last renewal, or "" if there was none. @param {Holder} holder */
export function sinceRenewal({ createdAt, updatedAt }) {
  const renewed = updatedAt && updatedAt !== createdAt;
  return renewed ? duration(between(updatedAt)) : '';
}

/** Returns a text such as "TTL 30 s · renewed 7 s ago". @param {Holder} holder */
export function leaseText(holder) {
  const ttl = ttlOf(holder);
  const age = sinceRenewal(holder);
  return `${ttl ? `TTL ${ttl}` : 'no TTL'} · ${age ? `renewed ${age} ago` : 'never renewed'}`;
}
