// @ts-check
// Describes the TTL and the last renewal of a holder, and whether they are still known.

import { between, duration, now, parseDuration, preciseDuration } from './time.js';

/** @import { Holder } from './api.js' */

// A holder must be checked within two polls. They take longer on a busy machine.
const minCheckWithin = 8000;
const maxCheckWithin = 30_000;
let lastPolls = [0, 0]; // when the last two polls that have ended began

/** Records that a poll has ended, even if it failed. @param {number} began */
export function recordPoll(began) {
  lastPolls = [lastPolls[1], began];
}

const checkWithin = () => Math.min(Math.max(now() - lastPolls[0], minCheckWithin), maxCheckWithin);

/**
 * Returns for how long a holder may have expired or renewed unnoticed, in ms, or a negative number. The watch reports
 * neither, so a poll must check each holder that is past its last known expiry. Even an expired one can renew.
 * @param {Holder} holder
 */
function inDoubtFor({ expiresAt, checkedAt = 0 }) {
  return expiresAt ? now() - Math.max(Date.parse(expiresAt), checkedAt) : -Infinity;
}

/** @param {Holder} holder */
export const needsCheck = (holder) => Boolean(holder.expired) || inDoubtFor(holder) >= 0;

/** Reports whether the check of a holder is so late that its state is unknown. @param {Holder} holder */
export const isUnchecked = (holder) => inDoubtFor(holder) > checkWithin();

/** Reports whether a holder let its TTL expire, rather than its minimum hold time. @param {Holder} holder */
export const isOverdue = (holder) => Boolean(holder.expired) && !holder.finished;

/** Returns "" for a lock without a TTL. @param {Holder} holder */
export const ttlOf = ({ expiresAt, timeout }) => (expiresAt ? preciseDuration(parseDuration(timeout)) : '');

/** Returns the time since the last renewal, or "" if there was none. @param {Holder} holder */
export function sinceRenewal({ createdAt, updatedAt }) {
  const renewed = updatedAt && updatedAt !== createdAt;
  return renewed ? duration(between(updatedAt)) : '';
}

/**
 * Returns a text such as "TTL 30 s · renewed 7 s ago".
 * @param {Holder} holder @param {boolean} stale whether the holder is only the last known state
 */
export function leaseText(holder, stale) {
  const ttl = holder.expiresAt ? `TTL ${ttlOf(holder)}` : 'no TTL';
  if (stale || isUnchecked(holder)) {
    return `${ttl} · last renewal unknown`;
  }
  const age = sinceRenewal(holder);
  return `${ttl} · ${age ? `renewed ${age} ago` : 'never renewed'}`;
}
