// @ts-check
// The row and the details of a group of locks.

import { cell, element, isolated, plural, readable, setText, syncChildren, tableRow } from './dom.js';
import { isExpanded } from './expanded.js';
import { isPause, limitCounts, limitsWithPrefix, limitText } from './limits.js';
import { historyOf, link, linkToExpired, lockLink } from './route.js';
import { age, createToggle, detailsRow, programOwner, restText, waitingText } from './rows.js';
import { Count, Tally } from './tally.js';

/** @import { Limit } from './api.js' */
/** @import { Group } from './folding.js' */
/** @import { Mark, Share } from './tally.js' */

const ownersInRow = 4;
const ownersInDetails = 100;
const locksInDetails = 10;

const byNumbers = new Intl.Collator(undefined, { numeric: true }).compare;

/** @param {string} prefix @param {() => void} redraw */
export function createGroup(prefix, redraw) {
  const limits = link({ view: 'limits', prefix });
  limits.className = 'limit';
  const row = tableRow(
    [createToggle(prefix, redraw), link({ prefix }), limits],
    cell('holder', '', element('ul', 'shares'), element('div', 'quiet')),
    cell('time oldest', 'Oldest'),
    cell('time', '', element('a'), element('div', 'bad')),
    cell('waiting', 'Waiting'),
  );
  row.className = 'group';
  return row;
}

/** @param {HTMLTableRowElement} row @param {Group} group @param {Mark} mark */
export function updateGroup(row, { name, locks }, mark) {
  const [head, holder, oldest, trouble, waiting] = row.cells;
  const tally = new Tally(locks, mark);
  const [toggle, list, limits] = head.children;
  toggle.setAttribute('aria-expanded', String(isExpanded(name)));
  setText(list, tally.names.of('lock'));
  list.ariaLabel = `${list.textContent} with prefix ${readable(name)}`;
  const limited = limitsWithPrefix(name);
  const paused = limited.filter(isPause);
  limits.toggleAttribute('hidden', limited.length === 0);
  setText(limits, limitCounts(limited.length - paused.length, paused.length));

  const shares = [...tally.shares.values()];
  const fits = shares.length > 0 && shares.length <= ownersInRow;
  drawShares(holder.children[0], fits ? shares : [], programOwner);
  setText(holder.children[1], fits ? '' : ownersText(shares, tally.holderMark));
  setText(oldest, mark === '' ? age(tally.firstGrant) : '');

  const [expired, revoked] = trouble.children;
  setText(expired, tally.expired.none ? '' : `${tally.expired} expired`);
  expired.className = tally.expired.value > 0 ? 'overdue' : 'quiet';
  linkToExpired(expired, tally.expired.value, { prefix: name });
  setText(revoked, tally.revoked.value > 0 ? `${tally.revoked} revoked` : '');
  setText(waiting, waitingText(tally.waiting, tally.firstWait));
}

/** Returns a text such as "9 owners, with 3 to 10 locks each". @param {Share[]} shares @param {Mark} mark */
function ownersText(shares, mark) {
  if (shares.length === 0 && mark === '') {
    return 'none held';
  }
  const owners = new Count(shares.length, mark).of('owner');
  if (mark !== '' || shares.some(({ held }) => held.mark !== '')) {
    return owners;
  }
  const counts = shares.map(({ held }) => held.value).sort((a, b) => a - b);
  const least = counts[0];
  const most = counts[counts.length - 1];
  return `${owners}, with ${least === most ? '' : `${least.toLocaleString()} to `}${plural(most, 'lock')} each`;
}

/**
 * Lists owners by name, which keeps them in place when counts change.
 * @param {Element} list @param {Share[]} shares @param {(owner: string) => string} labelOf
 */
function drawShares(list, shares, labelOf) {
  const sorted = shares.toSorted((a, b) => byNumbers(a.owner, b.owner));
  syncChildren(list, sorted, ({ owner }) => owner, ({ owner }) => createShare(owner, labelOf(owner)), updateShare);
}

/** @param {string} owner @param {string} label */
function createShare(owner, label) {
  const item = element('li', '', element('strong'), element('div', '', isolated(label)), element('span', 'overdue'));
  item.title = readable(owner);
  return item;
}

/** @param {HTMLLIElement} item @param {Share} share */
function updateShare(item, { held, expired }) {
  setText(item.children[0], String(held));
  setText(item.children[2], expired.value > 0 ? `${expired} expired` : '');
}

/** @param {string} prefix */
export function createGroupDetails(prefix) {
  const history = link(historyOf(prefix, true), 'History of these locks');
  return detailsRow(element('ul', 'shares'), element('ul', 'notable'), element('p', 'rest'), history);
}

/** @param {HTMLTableRowElement} row @param {Group} group @param {Mark} mark */
export function updateGroupDetails(row, { name, locks }, mark) {
  const [owners, list, rest] = row.cells[0].children;
  const tally = new Tally(locks, mark);
  const shares = [...tally.shares.values()];
  shares.sort((a, b) => b.expired.value - a.expired.value || b.held.value - a.held.value);
  drawShares(owners, shares.slice(0, ownersInDetails), (owner) => owner);

  const notable = notableLocks([...locks, ...idleLimited(name, locks)], mark === '?' ? mark : '');
  syncChildren(list, notable.slice(0, locksInDetails), ({ name }) => name, createNotable, updateNotable);
  const omitted = [
    restText([[shares.length - ownersInDetails, 'more owners']], tally.holderMark),
    restText([[tally.unlisted, 'holders not listed']], mark),
    restText([[notable.length - locksInDetails, 'more revoked, expired, limited or with waiters']], tally.expired.mark),
  ];
  setText(rest, omitted.filter(Boolean).join(', '));
}

/** Returns the limited names of a group that are not among its locks. @param {string} prefix @param {Group['locks']} locks */
function idleLimited(prefix, locks) {
  const inUse = new Set(locks.map(({ name }) => name));
  const idle = limitsWithPrefix(prefix).filter(({ name }) => !inUse.has(name));
  return idle.map((limit) => ({ name: limit.name, holders: [], holding: 0, waiting: 0, limit }));
}

/** @typedef {{name: string, holding: number, revoked: number, expired: number, waiting: Count, limit?: Limit}} Notable */

/**
 * Returns the locks that may need attention. Revocations and pauses are first, because many expired locks would hide them.
 * @param {Group['locks']} locks @param {Mark} mark @returns {Notable[]}
 */
function notableLocks(locks, mark) {
  return locks
    .filter((s) => s.waiting > 0 || s.limit || s.holders.some((h) => h.expired || h.cutoff))
    .map((s) => {
      const { revoked, expired, waiting } = new Tally([s], mark);
      return { name: s.name, holding: s.holding, revoked: revoked.value, expired: expired.value, waiting, limit: s.limit };
    })
    .filter(({ revoked, expired, waiting, limit }) => revoked + expired + waiting.value > 0 || limit)
    .sort((a, b) =>
      b.revoked - a.revoked || Number(isPause(b.limit)) - Number(isPause(a.limit)) ||
      b.expired - a.expired || b.waiting.value - a.waiting.value || byNumbers(a.name, b.name));
}

/** @param {Notable} lock */
const createNotable = ({ name }) => element('li', '', lockLink(name), element('small', '', element('span'), element('bdi')));

/** @param {HTMLLIElement} item @param {Notable} lock */
function updateNotable(item, { holding, revoked, expired, waiting, limit }) {
  /** @param {number} n @param {string} state */
  const part = (n, state) => (holding > 1 ? `${n} of ${holding.toLocaleString()} ${state}` : state);
  const facts = [
    revoked > 0 && part(revoked, 'revoked'),
    expired > 0 && part(expired, 'expired'),
    waiting.value > 0 && `${waiting} waiting`,
    limit && `${limitText(limit)} by `,
  ];
  const [text, limitOwner] = item.children[1].children;
  setText(text, facts.filter(Boolean).join(' · '));
  setText(limitOwner, readable(limit?.owner ?? ''));
}
