// @ts-check
// The totals above the table of locks.

import { deadlockCount } from './deadlocks.js';
import { byID, setText } from './dom.js';
import { linkToExpired, route } from './route.js';
import { Tally } from './tally.js';

/** @import { Semaphore } from './api.js' */
/** @import { Count, Mark } from './tally.js' */

/**
 * @param {Semaphore[]} locks that match the filters @param {Mark} mark
 * @param {boolean} outage whether the cluster may be unable to report changes
 */
export function drawTotals(locks, mark, outage) {
  const { held, waiting, expired } = new Tally(locks, mark);
  const known = mark !== '?';
  drawTotal('held', known ? held : null, '');
  drawTotal('waiting', known ? waiting : null, '');
  drawTotal('expired', known ? expired : null, 'overdue');
  linkToExpired(byID('to-expired'), known ? expired.value : 0, route());

  const { prefix = '', search = '' } = route();
  const deadlocks = outage ? null : deadlockCount(prefix, search);
  drawTotal('deadlocks', deadlocks, 'bad');
  setText(byID('total-deadlocks').nextElementSibling, deadlocks?.value === 1 ? 'deadlock' : 'deadlocks');

  const exact = held.mark === '' && expired.mark === '';
  byID('marks').hidden = exact;
  byID('totals').title = exact ? '' : byID('marks').textContent;
}

/** @param {string} name @param {Count | null} count null if unknown @param {string} alarm the class above zero */
function drawTotal(name, count, alarm) {
  const number = byID(`total-${name}`);
  setText(number, count ? String(count) : '?');
  number.closest('li').className = count && count.value > 0 ? alarm : '';
}
