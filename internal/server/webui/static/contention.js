// @ts-check
// The contention view: names ranked by wait time, hold time or expiries.

import { byID, cell, element, markSorted, plural, tableRow } from './dom.js';
import { drawCoverage, parameters, read } from './query.js';
import { run } from './query-status.js';
import { navigate, route, urlOf, usageLink } from './route.js';
import { now, parseDuration, preciseDuration, timestamp } from './time.js';

/** @import { Ranking, Usage } from './api.js' */
/** @import { Route } from './route.js' */

const table = byID('ranking-table');
const totals = new Map([['waited', 'total wait'], ['held', 'total hold time'], ['expired', 'expiries']]);

for (const button of table.querySelectorAll('thead button')) {
  button.addEventListener('click', () => navigate(urlOf({ ...route(), by: button.value })));
}

/** Returns true if the search succeeded and found nothing. @param {Route} from @param {AbortSignal} signal */
export async function showContention(from, signal) {
  const by = totals.has(from.by) ? from.by : 'waited';
  markSorted(table, by, true);
  byID('ranking').replaceChildren();
  let isEmpty = false;
  await run(signal, async () => {
    /** @type {Record<string, string>} */
    const params = { ...parameters(from), by };
    const { names, approximate, coverage } = /** @type {Ranking} */ (await read('v1/history/top', params, signal));
    signal.throwIfAborted();
    /** @param {Usage} usage */
    const total = (usage) => (by === 'expired' ? usage.expired : parseDuration(by === 'held' ? usage.held : usage.waited));
    const highest = Math.max(...names.map(total));
    const { at, since, until, owner, token } = from;
    byID('ranking').replaceChildren(...names.map((usage) => createRow(usage, total(usage) / highest || 0, { at, since, until, owner, token })));
    drawCoverage(coverage, Boolean(params.stale));
    isEmpty = names.length === 0;
    const bounds = approximate ? ' Not every lock could be counted, so the totals are lower bounds and names may be missing.' : '';
    if (isEmpty) {
      return `No names to rank by ${totals.get(by)}.${bounds}`;
    }
    return `The top ${plural(names.length, 'name')} by ${totals.get(by)}, as of ${timestamp(now())}.${bounds}`;
  });
  return isEmpty;
}

/** @param {Usage} usage @param {number} share of the highest total @param {Route} filters */
function createRow(usage, share, filters) {
  const bar = element('div', 'share');
  bar.style.width = `${100 * share}%`;
  const unserved = [usage.failedWaits && plural(usage.failedWaits, 'failed wait'), usage.waiting && `${usage.waiting.toLocaleString()} waiting`];
  return tableRow(
    [usageLink(usage, filters), bar],
    cell('time', 'Total wait', preciseDuration(parseDuration(usage.waited)), element('small', '', unserved.filter(Boolean).join(', '))),
    cell('time', 'Total hold time', preciseDuration(parseDuration(usage.held))),
    cell('time', 'Expiries', usage.expired.toLocaleString()),
    cell('time', 'Grants', usage.locks.toLocaleString()),
  );
}
