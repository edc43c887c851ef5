// @ts-check
// The banner that reports suspected deadlocks in every view.

import { get } from './api.js';
import { byID, commas, element, isolated, plural, setText, syncChildren } from './dom.js';
import { nameLink } from './route.js';
import { clock } from './time.js';

/** @import { Deadlock } from './api.js' */

const pollEvery = 2000;
const maxShown = 20;

/** Keeps the banner up to date. It never returns. */
export async function followDeadlocks() {
  for (let first = true; ; first = false) {
    if (first || !document.hidden) {
      await get('v1/deadlocks').then(({ body }) => draw(body.deadlocks), drawFailure);
    }
    await new Promise((resolve) => setTimeout(resolve, pollEvery));
  }
}

/** @param {Deadlock[]} deadlocks */
function draw(deadlocks) {
  const { length } = deadlocks;
  byID('deadlocks').hidden = length === 0;
  byID('deadlocks-outdated').hidden = true;
  setText(byID('deadlocks-title'), plural(length, 'suspected deadlock') + (length > maxShown ? ` (showing ${maxShown})` : ''));
  setText(byID('deadlocks-state'), length === 0 ? 'No suspected deadlocks.' : '');
  syncChildren(byID('deadlocks-list'), deadlocks.slice(0, maxShown), (d) => JSON.stringify(d), createDeadlock, () => {});
}

/** Keeps the last report, because a failed poll does not show that a deadlock has ended. @param {Error} error */
function drawFailure(error) {
  byID('deadlocks-outdated').hidden = false;
  setText(byID('deadlocks-state'), `Cannot check for deadlocks: ${error.message}`);
}

/** @param {Deadlock} deadlock */
function createDeadlock({ since, waiters }) {
  const lines = waiters.map(({ owner, holds, waitingFor }) =>
    element('p', '', owner ? isolated(owner) : 'An unnamed owner', ' holds ', ...commas(holds.map(nameLink)), ' and waits for ', nameLink(waitingFor)));
  return element('li', '', ...lines, element('small', '', `Reported at ${clock(since)}`));
}
