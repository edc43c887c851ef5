// @ts-check
// The parts that the history and contention views share: the filter form, the request, and the report of gaps.

import { get, Refusal } from './api.js';
import { byID, element, setText } from './dom.js';
import { markStale, run } from './query-status.js';
import { amend, hasInvalidEscape, navigate, route, urlOf } from './route.js';
import { now, timestamp, zone, zoneName } from './time.js';

/** @import { Coverage, Gap } from './api.js' */
/** @import { Route } from './route.js' */

const form = byID('query');
const timeFields = ['at', 'since', 'until'];
const textFields = ['prefix', 'owner', 'token', ...timeFields];

form.addEventListener('submit', (/** @type {Event} */ event) => {
  event.preventDefault();
  const { view, by } = route();
  /** @type {Route} */
  const to = { view, by };
  for (const [name, value] of new FormData(form)) {
    to[name] = timeFields.includes(name) ? String(value).trim() : String(value);
  }
  navigate(urlOf(to));
});

/** Displays the filters of a route. @param {Route} from */
export function fillForm(from) {
  for (const name of textFields) {
    form.elements[name].value = from[name] ?? '';
  }
  form.elements.exact.checked = Boolean(from.exact);
  setText(byID('zone'), zone());
}

/**
 * Has the server interpret the times of a route with the CLI's parser, and displays the period. It rewrites the URL so
 * that it means the same on any day and in any zone. It returns the route plus the period as from and to, or null if
 * it has failed.
 * @param {Route} typed @param {AbortSignal} signal @returns {Promise<Route | null>}
 */
export async function resolveTimes(typed, signal) {
  let resolved = null;
  setText(byID('period'), '');
  await run(signal, async () => {
    const { at = '', since = '', until = '' } = typed;
    if (at && (since || until)) {
      throw new Refusal('INVALID', 'Fill in either “Held at”, or “Since” and “Until”.');
    }
    const params = { at, since, until, zone: zoneName ?? '', offset: String(-new Date(now()).getTimezoneOffset()) };
    const { from = '', to = '', notes = [], pinned = {}, error = '' } = at || since || until ? (await get('page/period', params, signal)).body : {};
    signal.throwIfAborted();
    if (error) {
      throw new Refusal('INVALID', error);
    }
    if (!hasInvalidEscape()) { // rewriting the URL would hide it
      amend(pinned);
    }
    setText(byID('period'), [`Locks held ${periodText(Date.parse(from), Date.parse(to))}.`, ...notes].join(' '));
    resolved = { ...typed, ...pinned, from, to };
    return 'Loading…';
  });
  return resolved;
}

/** @param {number} from @param {number} to either is NaN if the period is open at that end */
function periodText(from, to) {
  const [first, last] = [from, to].map((time) => (Number.isNaN(time) ? '' : timestamp(time)));
  const times = !last ? `since ${first}` : !first ? `until ${last}` : to - from < 1000 ? `at ${first}` : `between ${first} and ${last}`;
  return first || last ? `${times} ${zone(to || from)}` : 'at any time';
}

/**
 * Converts a route from resolveTimes to the parameters of a request. It throws if a filter is invalid.
 * @param {Route} from @returns {Record<string, string>}
 */
export function parameters(from) {
  const params = { prefix: from.prefix ?? '', exact: from.exact && from.prefix ? 'true' : '', owner: from.owner ?? '', token: from.token?.trim() ?? '' };
  if (params.token && !/^0*[1-9]\d*$/.test(params.token)) {
    throw new Refusal('INVALID', 'The token must be a positive number, such as 1799156798482913.');
  }
  return { ...params, since: from.from, until: from.to };
}

/**
 * Reads from the leader's history or, if there is no leader, from the contacted node's. It then sets params.stale, so
 * that further pages come from the same node.
 * @param {string} path @param {Record<string, string>} params @param {AbortSignal} signal
 */
export async function read(path, params, signal) {
  try {
    return (await get(path, params, signal)).body;
  } catch (error) {
    if (!(error instanceof Refusal) || error.code !== 'NOT_LEADER' || params.stale || params.pageToken) {
      throw error;
    }
    params.stale = 'true';
    return (await get(path, params, signal)).body;
  }
}

const gapReasons = new Map([
  ['retention', 'older records were deleted'],
  ['snapshot', 'the node caught up from a snapshot'],
  ['overflow', 'the node could not record fast enough'],
  ['disk', 'the disk was too full, or a write failed'],
  ['damaged', 'a history file is unreadable'],
  ['disabled', 'history was off'],
  ['crash', 'the node crashed'],
  ['restore', 'the cluster was restored from a backup'],
  ['summarized', 'locks were summarized together with names that you may not read'],
]);

/** @param {Gap} gap */
export function gapText({ from, to, reason, recordedBy }) {
  const end = timestamp(Date.parse(to));
  return `Gap ${from ? `from ${timestamp(Date.parse(from))} to` : 'before'} ${end}: ${gapReasons.get(reason) ?? reason}.${recordedBy ? ` Node ${recordedBy} has the records.` : ''}`;
}

/** Displays what the history lacks. @param {Coverage} coverage @param {boolean} stale */
export function drawCoverage({ node, gaps, rules }, stale) {
  byID('coverage').hidden = false;
  byID('gaps-notice').hidden = gaps.length === 0;
  byID('gaps').replaceChildren(...gaps.map((gap) => element('li', '', gapText(gap))));
  byID('stale').hidden = !stale;
  if (stale) {
    markStale();
  }
  setText(byID('rules-title'), `What node ${node} records`);
  byID('rules').replaceChildren(...rules.map((rule) => element('li', '', rule)));
}
