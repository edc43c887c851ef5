// @ts-check
// The limits that operators have set with "semanode limit". The watch and the list of locks have only those of names
// in use, so the UI polls all of them.

import { get, Refusal } from './api.js';
import { isCutOff } from './deadlocks.js';

/** @import { Limit, NamedLimit, Semaphore } from './api.js' */

const pollEvery = 4000;

export const limits = {
  /** @type {Map<string, NamedLimit>} the result of the last successful poll, in order of name */
  byName: new Map(),
  known: false,
  /** @type {Refusal | null} the error of the last poll */
  refusal: null,
};

let polling = new AbortController();

export function stopFollowingLimits() {
  polling.abort();
  limits.refusal = null;
}

/** Polls the limits, starting now. @param {() => void} changed is called after each poll */
export async function followLimits(changed) {
  stopFollowingLimits();
  polling = new AbortController();
  const { signal } = polling;
  while (!signal.aborted) {
    if (!isCutOff()) { // the request would hang, and occupy one of the browser's six connections
      await poll(signal);
    }
    changed();
    await new Promise((resolve) => setTimeout(resolve, pollEvery));
  }
}

/** @param {AbortSignal} signal */
async function poll(signal) {
  try {
    /** @type {NamedLimit[]} */
    const all = (await get('v1/limits', {}, signal)).body.limits;
    limits.byName = new Map(all.map((limit) => [limit.name, limit]));
    limits.known = true;
    limits.refusal = null;
  } catch (error) {
    if (!signal.aborted) {
      limits.refusal = Refusal.from(error);
    }
  }
}

/** @param {string} name */
export const limitOf = (name) => limits.byName.get(name);

/** @param {string} prefix */
export const limitsWithPrefix = (prefix) => [...limits.byName.values()].filter(({ name }) => name.startsWith(prefix));

/** @param {Limit | undefined} limit */
export const isPause = (limit) => limit?.permits === 0;

/** Returns "paused", or a text such as "limited to 5". @param {Limit} limit */
export const limitText = (limit) => (isPause(limit) ? 'paused' : `limited to ${limit.permits.toLocaleString()}`);

/**
 * Returns the listed reservations of multi-locks, and the number of all. It omits the first reservation of a paused
 * name, which only represents the pause.
 * @param {Semaphore} s
 */
export function reservationsOf({ limit, reservations = [], reserved = 0 }) {
  const pauses = isPause(limit) ? 1 : 0;
  return { reservations: reservations.slice(pauses), reserved: reserved - pauses };
}

/** Returns a text such as "2 limited, 1 paused", without the counts that are zero. @param {number} limited @param {number} paused */
export function limitCounts(limited, paused) {
  const counts = [limited > 0 ? `${limited.toLocaleString()} limited` : '', paused > 0 ? `${paused.toLocaleString()} paused` : ''];
  return counts.filter(Boolean).join(', ');
}
