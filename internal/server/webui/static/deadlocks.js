// @ts-check
// The banner that reports suspected deadlocks in every view.

import { get, Refusal } from './api.js';
import { byID, commas, element, isolated, setText, syncChildren } from './dom.js';
import { checkDeadlockPermissions } from './permissions.js';
import { lockLink } from './route.js';
import { Count } from './tally.js';
import { timestamp } from './time.js';

/** @import { Deadlock } from './api.js' */

const pollEvery = 2000;
const confirmations = 4; // polls that must miss a deadlock. A new leader needs a few seconds to find it again.
const maxShown = 20;
const maxCompleteLength = 64 << 10; // of a report in JSON. The leader truncates one of 256 KiB without notice.

/** @type {Count | null} of all suspected deadlocks */
let count = null;
/** @type {Deadlock[]} those of the banner */
let counted = [];

/** Returns the number of suspected deadlocks that match the filters, or null if it is unknown. @param {string} prefix @param {string} search */
export function deadlockCount(prefix, search) {
  /** @param {string} text */
  const contains = (text) => text.toLowerCase().includes(search.toLowerCase());
  /** @param {Deadlock['waiters'][0]} waiter */
  const matches = ({ owner, holds, waitingFor }) => [...holds, waitingFor].some((name) => name.startsWith(prefix) && (contains(name) || contains(owner)));
  return count && new Count(counted.filter(({ waiters }) => waiters.some(matches)).length, count.mark);
}

let misses = 0; // consecutive polls that found fewer

let cutOff = false;

/** Reports whether the last check failed because the serving node cannot reach a leader. Its locks may then be out of date. */
export const isCutOff = () => cutOff;

/** Keeps the banner up to date. It never returns. */
export async function followDeadlocks() {
  for (;;) {
    await get('v1/deadlocks').then(({ body }) => draw(body.deadlocks), drawFailure);
    await new Promise((resolve) => setTimeout(resolve, pollEvery));
  }
}

/** @param {Deadlock[]} deadlocks */
function draw(deadlocks) {
  const { length } = deadlocks;
  cutOff = false;
  misses = length < counted.length ? misses + 1 : 0;
  if (misses > 0 && misses < confirmations) {
    drawOutdated('');
    return;
  }
  misses = 0;
  counted = deadlocks;
  count = new Count(length, JSON.stringify(deadlocks).length > maxCompleteLength ? '+' : '');
  checkDeadlockPermissions(deadlocks);
  byID('deadlocks').hidden = length === 0;
  byID('deadlocks-advice').hidden = false;
  byID('deadlocks-outdated').hidden = true;
  setText(byID('deadlocks-title'), count.of('suspected deadlock') + (length > maxShown ? ` (showing ${maxShown})` : ''));
  setText(byID('deadlocks-state'), length === 0 ? 'No suspected deadlocks.' : '');
  syncChildren(byID('deadlocks-list'), deadlocks.slice(0, maxShown), (d) => JSON.stringify(d), createDeadlock, () => {});
}

/** @param {Error} error */
function drawFailure(error) {
  misses = 0;
  cutOff = error instanceof Refusal && error.isOutage;
  drawOutdated(`Cannot check for deadlocks: ${error.message}`);
}

/** Keeps the last report, because it is unknown whether its deadlocks have ended. @param {string} state */
function drawOutdated(state) {
  count = null;
  byID('deadlocks-advice').hidden = true; // a revocation could now stop a holder that is working
  byID('deadlocks-outdated').hidden = false;
  setText(byID('deadlocks-state'), state);
}

/** @param {Deadlock} deadlock */
function createDeadlock({ since, waiters }) {
  const lines = waiters.map(({ owner, holds, waitingFor }) =>
    element('p', '', owner ? isolated(owner) : 'An unnamed owner', ' waits for ', lockLink(waitingFor),
      holds.length > 0 ? ' while its job holds ' : '', ...commas(holds.map(lockLink))));
  return element('li', '', ...lines, element('small', '', `Reported at ${timestamp(since)}`));
}
