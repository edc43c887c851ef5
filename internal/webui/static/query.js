// @ts-check
// The parts that the history and contention views share: the filter form, the request, and the report of gaps.

import { get, Refusal } from './api.js';
import { byID, element, setText } from './dom.js';
import { navigate, route, urlOf } from './route.js';
import { parseTime, shareableTime, timestamp, zone } from './time.js';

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
    to[name] = timeFields.includes(name) ? shareableTime(String(value)) : String(value);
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

/** Converts a route to the parameters of a request. It throws if a filter is invalid. @param {Route} from */
export function parameters(from) {
  /** @type {Record<string, string>} */
  const params = { prefix: from.prefix ?? '', exact: from.exact && from.prefix ? 'true' : '', owner: from.owner ?? '', token: from.token?.trim() ?? '' };
  if (!/^\d*$/.test(params.token)) {
    throw new Refusal('INVALID', 'The token must be a number, such as 4711.');
  }
  for (const name of timeFields.filter((name) => from[name])) {
    const time = parseTime(from[name]);
    if (Number.isNaN(time)) {
      throw new Refusal('INVALID', `“${from[name]}” is not a time. Use 02:14, yesterday 02:14, 2026-01-31 02:14 UTC, or 2h for two hours ago.`);
    }
    params[name] = new Date(time).toISOString();
  }
  if (params.at && (params.since || params.until)) {
    throw new Refusal('INVALID', 'Fill in either “Held at”, or “Since” and “Until”.');
  }
  return params;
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

/** Runs a query and displays its progress or failure. @param {AbortSignal} signal @param {() => Promise<string>} query returns the status */
export async function run(signal, query) {
  const status = byID('query-status');
  status.className = '';
  setText(status, 'Loading…');
  try {
    const text = await query();
    signal.throwIfAborted();
    setText(status, text);
  } catch (error) {
    if (!signal.aborted) {
      status.className = 'notice';
      const unreachable = error instanceof Refusal && error.code === 'UNREACHABLE';
      setText(status, unreachable ? 'The server did not respond. Search again to retry.' : /** @type {Error} */ (error).message);
    }
  }
}

const gapReasons = new Map([
  ['retention', 'older records were deleted'],
  ['snapshot', 'the node caught up from a snapshot'],
  ['overflow', 'the node could not record fast enough'],
  ['disk', 'the disk was too full, or a write failed'],
  ['damaged', 'a history file is damaged'],
  ['disabled', 'history was off'],
  ['crash', 'the node crashed'],
]);

/** @param {Gap} gap */
export function gapText({ from, to, reason }) {
  const end = timestamp(Date.parse(to));
  return `Gap ${from ? `from ${timestamp(Date.parse(from))} to` : 'before'} ${end}: ${gapReasons.get(reason) ?? reason}.`;
}

/** Displays what the history lacks. @param {Coverage} coverage @param {boolean} stale */
export function drawCoverage({ node, gaps, rules }, stale) {
  byID('coverage').hidden = false;
  byID('gaps-notice').hidden = gaps.length === 0;
  byID('gaps').replaceChildren(...gaps.map((gap) => element('li', '', gapText(gap))));
  byID('stale').hidden = !stale;
  setText(byID('rules-title'), `What node ${node} records`);
  byID('rules').replaceChildren(...rules.map((rule) => element('li', '', rule)));
}
