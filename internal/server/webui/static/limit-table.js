// @ts-check
// The table of limits. It is a view of its own, and also appears below the locks if a filter matches a limit.

import { byID, cell, element, filtersText, isolated, plural, setText, syncChildren, tableRow } from './dom.js';
import { isPause, limits, limitsWithPrefix, limitText } from './limits.js';
import { lockLink, route, urlOf } from './route.js';
import { timestamp } from './time.js';

/** @import { NamedLimit } from './api.js' */
/** @import { Semaphores } from './semaphores.js' */

const maxBelowLocks = 10;

/** @param {Semaphores} semaphores @param {boolean} isOwnView @param {boolean} outage whether the cluster may be unable to report changes */
export function drawLimits(semaphores, isOwnView, outage) {
  const { prefix = '', search = '' } = route();
  const exact = find(prefix, search);
  const { found, filters } = exact.found.length > 0 ? exact : find(prefix.trim(), search.trim());
  const hasFilter = filters !== '';
  const mayMatch = found.length > 0 || (limits.refusal !== null && !outage);
  byID('limits-section').hidden = !isOwnView && !(hasFilter && mayMatch);
  byID('limits-title').hidden = isOwnView;

  const shown = isOwnView ? found : found.slice(0, maxBelowLocks);
  const stale = outage || limits.refusal !== null;
  /** @param {HTMLTableRowElement} row @param {NamedLimit} limit */
  const updateRow = (row, { name }) => setText(row.cells[2], outage ? '?' : (semaphores.queueLength(name)?.toLocaleString() ?? '?'));
  syncChildren(byID('limits'), shown, (limit) => JSON.stringify(limit), createRow, updateRow);
  byID('limits-table').hidden = shown.length === 0;
  byID('limits-table').classList.toggle('stale', stale);
  setText(byID('limits-count'), limits.known ? countText(found.length, filters, stale) : unknownText(outage));
  byID('all-limits').hidden = shown.length === found.length;
  byID('all-limits').href = urlOf({ view: 'limits', prefix, search });
}

/** Returns the limits whose name or owner matches, with the pauses first. @param {string} prefix @param {string} search */
function find(prefix, search) {
  /** @param {string} text */
  const contains = (text) => text.toLowerCase().includes(search.toLowerCase());
  const found = limitsWithPrefix(prefix).filter(({ name, owner }) => contains(name) || contains(owner));
  found.sort((a, b) => Number(isPause(b)) - Number(isPause(a)));
  return { found, filters: filtersText(prefix, search) };
}

/** @param {number} count @param {string} filters @param {boolean} stale */
function countText(count, filters, stale) {
  const text = `${count === 0 ? 'No limits' : plural(count, 'limit')}${filters}.`;
  return stale ? `Last known state: ${text}` : text;
}

/** Explains why no limits have arrived yet. @param {boolean} outage */
function unknownText(outage) {
  if (outage) {
    return 'The limits are unknown during this outage.';
  }
  return limits.refusal ? 'The limits are unknown.' : 'Loading…';
}

/** @param {NamedLimit} limit */
const createRow = (limit) => tableRow(
  [lockLink(limit.name)],
  cell('', '', element('span', 'limit', limitText(limit))),
  cell('', 'Waiting'),
  cell('holder', 'Set by', isolated(limit.owner)),
  cell('when', 'Since', timestamp(limit.since)),
);
