// @ts-check
// Describes the limits that an operator has set with "semanode limit".

/** @import { Limit, Semaphore } from './api.js' */

/** Returns "paused", or a text such as "limited to 5". @param {Limit} limit */
export const limitText = ({ permits }) => (permits === 0 ? 'paused' : `limited to ${permits.toLocaleString()}`);

/**
 * Returns the listed reservations of multi-locks, and the number of all. It omits the first reservation of a paused
 * name, which only represents the pause.
 * @param {Semaphore} s
 */
export function reservationsOf({ limit, reservations = [], reserved = 0 }) {
  const pauses = limit?.permits === 0 ? 1 : 0;
  return { reservations: reservations.slice(pauses), reserved: reserved - pauses };
}

/** Returns texts such as "2 limited" and "1 paused", for the counts that are not zero. @param {number} limited @param {number} paused */
export function limitCounts(limited, paused) {
  return [limited > 0 ? `${limited.toLocaleString()} limited` : '', paused > 0 ? `${paused.toLocaleString()} paused` : ''].filter(Boolean);
}
