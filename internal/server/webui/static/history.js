// @ts-check
// The history view: a timeline, and a table with the same locks as text.

import { get, hiddenName } from './api.js';
import { byID, cell, commas, element, isolated, plural, readable, tableRow } from './dom.js';
import { limitText } from './limits.js';
import { drawCoverage, parameters, read } from './query.js';
import { run } from './query-status.js';
import { link, nameLink, usageLink } from './route.js';
import { mode, requestedMode } from './table.js';
import { now, parseDuration, preciseDuration, timestamp } from './time.js';
import { drawTimeline } from './timeline.js';

/** @import { Gap, HistoryPage, HistoryRecord, Page, Semaphore, Summary, Waiter } from './api.js' */
/** @import { Route } from './route.js' */
/** @import { Span } from './timeline.js' */

const pageSize = 100;
const maxRequests = 20; // per click, because pages may be short or empty
const maxLoaded = 2000;

const endings = new Map([
  ['held', 'still held'],
  ['released', 'released'],
  ['expired', 'expired'],
  ['forced', 'force-released'],
  ['revoked', 'revoked'],
  ['maximum', 'maximum hold time'],
]);

byID('possible').before(byID('records-table').tHead.cloneNode(true));

/** Returns true if the search succeeded and found no match. @param {Route} from @param {AbortSignal} signal */
export async function showHistory(from, signal) {
  let isEmpty = false;
  byID('history').hidden = true;
  await run(signal, async () => {
    const results = new Results(parameters(from), signal);
    byID('older').onclick = () => results.loading || run(signal, () => results.loadMore());
    const status = await results.loadMore();
    isEmpty = results.isEmpty;
    return status;
  });
  return isEmpty;
}

/** The pages of one query that have been loaded. */
class Results {
  loading = false;
  /** @type {Span[]} */
  #spans = [];
  /** @type {Span[]} the summaries whose locks need not all match */
  #possible = [];
  /** @type {Map<string, Gap>} */
  #gaps = new Map();
  /** @type {Set<string>} */
  #tokens = new Set();
  #summarized = 0;
  #waiting = 0;
  #allWaiters = true;
  /** @type {Map<string, number>} by name */
  #unloadedWaiters = new Map();
  #params;
  #signal;

  /** @param {Record<string, string>} params @param {AbortSignal} signal */
  constructor(params, signal) {
    this.#params = params;
    this.#signal = signal;
  }

  get isEmpty() {
    return this.#spans.length === 0;
  }

  /** Loads and displays about one more page. It returns the status. */
  async loadMore() {
    this.loading = true;
    try {
      const first = !this.#params.pageToken;
      const wanted = this.#spans.length + pageSize;
      let requests = 0;
      do {
        this.#add(await read('v1/history', this.#params, this.#signal));
      } while (this.#params.pageToken && this.#spans.length < wanted && ++requests < maxRequests);
      if (first) {
        await this.#addWaiters();
      }
      this.#signal.throwIfAborted();
      this.#draw();
      return this.#status();
    } finally {
      this.loading = false;
    }
  }

  /** @param {HistoryPage} page */
  #add({ records, summaries, coverage, next }) {
    this.#signal.throwIfAborted();
    for (const record of records.filter(({ token }) => !this.#tokens.has(token))) { // a lock may end between two pages
      this.#tokens.add(record.token);
      this.#spans.push(recordSpan(record, this.#params));
    }
    for (const summary of summaries) {
      if (matchesCompletely(summary, this.#params)) {
        this.#summarized += summary.locks;
        this.#spans.push(summarySpan(summary));
      } else {
        this.#possible.push(summarySpan(summary));
      }
    }
    for (const gap of coverage.gaps) {
      this.#gaps.set(JSON.stringify(gap), gap);
    }
    this.#params.pageToken = next ?? '';
    drawCoverage({ ...coverage, gaps: [...this.#gaps.values()] }, Boolean(this.#params.stale));
  }

  /** Adds the requests that are still waiting, which the history does not have yet. */
  async #addWaiters() {
    const { prefix, exact, owner, token, until, stale } = this.#params;
    if (token || stale) {
      return;
    }
    try {
      const line = '10';
      /** @type {Page} */
      const page = exact ? { semaphores: [(await get('v1/get', { name: prefix, line }, this.#signal)).body] } : (await get('v1/list', { prefix, line }, this.#signal)).body;
      const end = Date.parse(until) || Infinity;
      const asOf = this.#spans.find(({ kind }) => kind === 'held')?.ended ?? now(); // so that no wait outlasts its holder in the timeline
      /** @param {Waiter} waiter */
      const matches = (waiter) => waiter.owner.toLowerCase().includes(owner.toLowerCase()) && Date.parse(waiter.since) <= end;
      const spans = page.semaphores.flatMap((s) => (s.line ?? []).filter(matches).map((w) => waiterSpan(s, w, asOf)));
      this.#spans.push(...spans);
      this.#waiting = spans.length;
      this.#allWaiters = !page.next && page.semaphores.every((s) => s.waiting === (s.line?.length ?? 0));
      const allWaitersMatch = !owner && end >= asOf;
      if (allWaitersMatch) {
        this.#unloadedWaiters = new Map(page.semaphores.map((s) => [s.name, s.waiting - (s.line?.length ?? 0)]));
      }
    } catch {
      this.#allWaiters = false; // the status reports it
    }
  }

  #draw() {
    /** @param {Span} span */
    const rank = (span) => (span.kind === 'waiting' ? 0 : span.kind === 'held' ? 1 : 2);
    const spans = this.#spans.toSorted((a, b) => rank(a) - rank(b) || (rank(a) === 2 ? b.ended - a.ended : 0));
    const { since, until, pageToken } = this.#params;
    const older = byID('older');
    const focused = document.activeElement === older;
    byID('history').hidden = false;
    byID('records-table').hidden = spans.length === 0;
    byID('possible-section').hidden = this.#possible.length === 0;
    byID('possible').replaceChildren(...this.#possible.map((span) => span.row));
    byID('records').replaceChildren(...spans.map((span) => span.row));
    older.hidden = !pageToken || spans.length >= maxLoaded;
    if (focused && older.hidden) {
      spans.at(-1)?.row.focus();
    }
    drawTimeline(spans, [...this.#gaps.values()], {
      since: Date.parse(since),
      until: Date.parse(until),
      more: Boolean(pageToken),
      unloadedWaiters: this.#unloadedWaiters,
    });
  }

  #status() {
    const more = Boolean(this.#params.pageToken);
    const counts = [
      this.#tokens.size > 0 ? plural(this.#tokens.size, 'lock') : '',
      this.#summarized > 0 ? plural(this.#summarized, 'summarized lock') : '',
      this.#waiting > 0 ? plural(this.#waiting, 'waiter') : '',
    ].filter(Boolean);
    const hasPossible = this.#possible.length > 0;
    const isUncertain = more || hasPossible;
    const none = isUncertain ? `No certain matches${more ? ' so far' : ''}.` : 'No matching locks were recorded. Reservations by waiting multi-locks and outages, which also make an acquire fail, are not recorded.';
    return [
      counts.length > 0 ? `${counts.join(', ')}, as of ${timestamp(now())}.` : none,
      hasPossible ? 'Summaries that may include matching locks are listed at the end. They are not in the count or the timeline.' : '',
      more ? 'There are more: held locks come first, then the newest. Narrow the search, or load more below.' : '',
      this.#allWaiters ? '' : 'Some current waiters may be missing.',
    ].filter(Boolean).join(' ');
  }
}

/** Reports whether every lock of a summary matches a query. @param {Summary} summary @param {Record<string, string>} params */
function matchesCompletely(summary, { prefix, exact, owner, token, since, until }) {
  const namesMatch = exact ? !summary.prefix : summary.name.startsWith(prefix);
  const ownersMatch = !owner || (!summary.moreOwners && summary.owners.every((one) => one.toLowerCase().includes(owner.toLowerCase())));
  const exceedsPeriod = Date.parse(summary.from) < Date.parse(since) || Date.parse(summary.to) > Date.parse(until);
  return namesMatch && ownersMatch && !token && !exceedsPeriod;
}

/**
 * @param {Node[]} names @param {(string | Node)[]} owner @param {string} waited @param {string} granted
 * @param {string} held @param {(string | Node)[]} end
 */
function createRow(names, owner, waited, granted, held, end) {
  const row = tableRow(names, cell('holder', 'Owner', ...owner), cell('short', 'Waited', waited), cell('when', 'Granted', granted),
    cell('short', 'Held for', held), cell('when', 'Outcome', ...end));
  row.tabIndex = -1; // a click in the timeline focuses it
  return row;
}

/** @param {HistoryRecord} record @param {Record<string, string>} params @returns {Span} */
function recordSpan({ parts, token, owner, identity, waited, grantedAt, duration, end, blockedUntil }, { prefix, exact }) {
  const granted = Date.parse(grantedAt);
  const held = parseDuration(duration);
  const wait = parseDuration(waited ?? '');
  const kind = endings.has(end) ? end : 'released';
  const ending = endings.get(end) ?? end;
  const blocked = Date.parse(blockedUntil ?? '');
  const blocking = blocked ? `${end === 'expired' ? 'may have blocked others' : 'minimum hold time'} until ${timestamp(blocked)}` : '';
  const row = createRow(
    parts.map((part) => element('div', '', nameLink(part.name), element('small', '', mode(part)))),
    [isolated(owner), element('small', '', `token ${token}`, ...(identity ? [' · identity ', isolated(identity)] : []))],
    waited === undefined ? 'unknown' : preciseDuration(wait),
    timestamp(granted),
    preciseDuration(held),
    [element('span', `outcome ${kind}`, ending), element('small', '', end === 'held' ? '' : timestamp(granted + held)), element('small', '', blocking)],
  );
  const lanes = parts.map(({ name }) => name).filter((name) => (exact ? name === prefix : name.startsWith(prefix) && name !== hiddenName));
  const title = `${readable(owner)}, token ${token}: granted ${timestamp(granted)}, held for ${preciseDuration(held)}, ${ending}${blocking && `, ${blocking}`}`;
  return { lanes, kind, label: owner, title, requested: granted - wait, granted, ended: granted + held, blocked, row };
}

/** @param {Summary} summary @returns {Span} */
function summarySpan(summary) {
  const granted = Date.parse(summary.from);
  const ended = Date.parse(summary.to);
  const label = plural(summary.locks, 'lock');
  const others = summary.owners.length > 0 ? ' and others' : 'unknown';
  const row = createRow(
    [usageLink(summary)],
    [...commas(summary.owners.map(isolated)), summary.moreOwners ? others : '', element('small', '', `tokens between ${summary.firstToken} and ${summary.lastToken}`)],
    `${preciseDuration(parseDuration(summary.waited))} in total`,
    timestamp(granted),
    `${preciseDuration(parseDuration(summary.held))} in total`,
    [element('span', 'outcome summary', `summary of ${label}`), element('small', '', `${summary.expired.toLocaleString()} expired`), element('small', '', timestamp(ended))],
  );
  return { lanes: [summary.name + (summary.prefix ? '…' : '')], kind: 'summary', label, title: `Summary of ${label}`, requested: granted, granted, ended, count: summary.locks, row };
}

/** @param {Semaphore} semaphore @param {Waiter} waiter @param {number} asOf @returns {Span} */
function waiterSpan({ name, limit }, waiter, asOf) {
  const { owner, since, position } = waiter;
  const requested = Date.parse(since);
  const ended = Math.max(asOf, requested);
  const cause = limit ? [element('small', 'limit', link({ view: 'limits', prefix: name }, `${limitText(limit)} by `, isolated(limit.owner)))] : [];
  const row = createRow([nameLink(name)], [isolated(owner)], preciseDuration(ended - requested), '', '',
    [element('span', 'outcome waiting', 'still waiting'), element('small', '', `position ${position}`), element('small', '', requestedMode(waiter)), ...cause]);
  return { lanes: [name], kind: 'waiting', label: owner, title: `${readable(owner)}: waiting since ${timestamp(requested)}, ${requestedMode(waiter)}`, requested, granted: ended, ended, row };
}
