// @ts-check
// The table of semaphores.

import { byID, cell, element, filtersText, isolated, markSorted, plural, readable, setText, syncChildren, tableRow } from './dom.js';
import { isExpanded } from './expanded.js';
import { isFree, isGroup } from './folding.js';
import { createGroup, createGroupDetails, updateGroup, updateGroupDetails } from './groups.js';
import { isOverdue, isUnchecked, leaseText } from './lease.js';
import { isPause, limitOf, limitText, reservationsOf } from './limits.js';
import { shownHolder } from './order.js';
import { checkLockPermissions } from './permissions.js';
import { askToEnd } from './release.js';
import { historyOf, link, lockLink } from './route.js';
import { createToggle, detailsRow, programOwner, restText, waitingText } from './rows.js';
import { Count, Tally } from './tally.js';
import { between, duration, heldFor, lastLeaseEnd, now, timestamp } from './time.js';
import { drawTotals } from './totals.js';

/** @import { Holder, Limit, Part, Reservation, Semaphore, Waiter } from './api.js' */
/** @import { Row } from './folding.js' */
/** @import { Semaphores } from './semaphores.js' */
/** @import { Mark } from './tally.js' */

/**
 * @param {Semaphores} semaphores @param {boolean} outage whether the cluster may be unable to report changes
 * @param {() => void} redraw
 */
export function drawSemaphores(semaphores, outage, redraw) {
  const { locks, rowCount, rows } = semaphores.shown;
  const stale = outage || semaphores.stale;
  /** @type {(complete: boolean) => Mark} */
  const markOf = (complete) => (stale ? '?' : complete ? '' : '+');
  const parts = rows.flatMap((row) => {
    const both = partsOf(row, markOf(!isGroup(row) || semaphores.hasAll(row.name)), redraw);
    return isExpanded(row.name) ? both : [both[0]];
  });
  syncChildren(byID('semaphores'), parts, ({ key }) => key, ({ create }) => create(), (tr, { update }) => update(tr));
  drawTotals(locks, markOf(semaphores.complete), outage);
  checkLockPermissions(locks, semaphores.refusal);

  byID('locks-table').classList.toggle('stale', stale);
  byID('more').hidden = (rows.length === rowCount && !semaphores.more) || semaphores.searchedTo !== null;
  markSorted(byID('locks-table'), semaphores.sortKey, semaphores.descending);
  const inRows = new Set(rows.flatMap((row) => (isGroup(row) ? row.locks : [row])));
  const shown = locks.filter((lock) => inRows.has(lock)).length;
  const count = semaphores.known ? countText(semaphores, locks.length, shown) : unknownText(semaphores, outage);
  const lastKnown = stale && semaphores.known && semaphores.searchedTo === null;
  setText(byID('count'), lastKnown ? `Last known state: ${count}` : count);
  setText(byID('partial'), lastKnown ? 'This is the last known state of the locks.' : partialText(semaphores, locks.length));
  byID('order-note').hidden = semaphores.sortKey !== 'left';
}

/**
 * Describes how to draw a row and its details.
 * @param {Row} row @param {Mark} mark @param {() => void} redraw
 * @returns {{key: string, create: () => HTMLElement, update: (tr: HTMLTableRowElement) => void}[]}
 */
function partsOf(row, mark, redraw) {
  const { name } = row;
  if (isGroup(row)) {
    return [
      { key: `group ${name}`, create: () => createGroup(name, redraw), update: (tr) => updateGroup(tr, row, mark) },
      {
        key: `group-details ${name}`,
        create: () => createGroupDetails(name),
        update: (tr) => updateGroupDetails(tr, row, mark),
      },
    ];
  }
  const lock = isFree(row) ? withLimit(row) : row;
  return [
    { key: `row ${name}`, create: () => createRow(name, redraw), update: (tr) => updateRow(tr, lock, mark) },
    { key: `details ${name}`, create: () => createDetails(name), update: (tr) => updateDetails(tr, lock, mark) },
  ];
}

/** Adds the polled limit to a free name. A paused name is never free, so a polled pause has ended. @param {Semaphore} s */
function withLimit(s) {
  const limit = limitOf(s.name);
  return isPause(limit) ? s : { ...s, limit };
}

/** Explains why no locks have arrived yet. @param {Semaphores} semaphores @param {boolean} outage */
function unknownText(semaphores, outage) {
  if (outage) {
    return 'The locks are unknown during this outage. Run “semanode list --stale” for one node’s last known state.';
  }
  return semaphores.refusal ? '' : 'Loading…';
}

/** @param {Semaphores} semaphores @param {number} all @param {number} shown */
function countText(semaphores, all, shown) {
  const { prefix, text, searchedTo } = semaphores;
  const filters = filtersText(prefix, text);
  if (searchedTo !== null && semaphores.refusal) {
    return '';
  }
  if (searchedTo !== null) {
    return searchedTo ? `Searching… ${plural(all, 'lock')} found in the names up to “${readable(searchedTo)}”.` : 'Searching…';
  }
  if (all === 0) {
    return `No locks${filters} are held.`;
  }
  if (!semaphores.complete) {
    const which = semaphores.folds ? '' : 'the first ';
    return `Showing ${which}${plural(shown, 'lock')}${filters}. Search or filter by prefix to find others.`;
  }
  const locks = `${plural(all, 'lock')}${filters}.`;
  return shown < all ? `Showing ${shown} of ${locks}` : locks;
}

/** Describes what the sort order and the search do not cover. @param {Semaphores} semaphores @param {number} all */
function partialText({ more, complete, searchedTo, sortKey, descending, text, followed, held }, all) {
  const notes = [];
  if (!complete && searchedTo === null && all > 0) {
    notes.push('Counts with + cover only the locks that this tab has loaded. Others may have waiters or be expired.');
  }
  if (more && (sortKey !== 'name' || descending)) {
    notes.push(`Only the first ${plural(all, 'lock')} by name are sorted. Filter by prefix to sort all of its locks, or see Contention.`);
  }
  /** @param {Semaphore} s */
  const truncated = (s) => s.holding > s.holders.length || s.waiting > (s.line?.length ?? 0);
  if (text && (!followed || [...held.values()].some(truncated))) {
    notes.push('The search covers every name, but only the first holders and waiters of each. History finds any holder by owner.');
  }
  return notes.join(' ');
}

/** @param {string} name @param {() => void} redraw */
function createRow(name, redraw) {
  return tableRow(
    [createToggle(name, redraw)],
    cell('holder', 'Held by', element('bdi'), element('span', 'others'), element('div', 'notes')),
    cell('time', 'Held for'),
    cell('time', 'Time left', element('span'), element('small', 'overdue')),
    cell('waiting', 'Waiting'),
  );
}

/** @param {HTMLTableRowElement} row @param {Semaphore} s @param {Mark} mark */
function updateRow(row, s, mark) {
  const [name, holder, held, left, waiting] = row.cells;
  name.firstElementChild?.setAttribute('aria-expanded', String(isExpanded(s.name)));
  const shown = shownHolder(s);
  const others = s.holding > 1 ? `and ${new Count(s.holding - 1, mark)} more` : '';
  setText(holder.children[0], readable(programOwner(shown?.owner ?? '')));
  setText(holder.children[1], s.unknown ? 'not listed, and there are no live updates' : isFree(s) ? `free${mark}` : others);
  holder.dataset.label = shown ? 'Held by' : '';
  const stale = mark === '?';
  drawNotes(holder.children[2], summaryNotes(s, stale));
  setText(held, shown ? timeHeld(shown, stale) : '');
  setText(left.children[0], shown ? timeLeft(shown, stale) : '');
  left.classList.toggle('overdue', Boolean(shown) && isOverdue(shown));
  const { expired } = new Tally([s], mark);
  setText(left.children[1], expired.value > 0 && s.holding > 1 ? `${expired} of ${s.holding.toLocaleString()} expired` : '');
  setText(waiting, waitingText(new Count(s.waiting, mark), Date.parse(s.line?.[0]?.since ?? '')));
}

/**
 * A line of small text.
 * @typedef {string | {owner: string} | {name: string}} Piece a name links to its lock
 * @typedef {{className: string, pieces: Piece[]}} Note
 */

/** @param {string} className @param {...Piece} pieces @returns {Note} */
const note = (className, ...pieces) => ({ className, pieces });

/** @param {Element} parent @param {Note[]} notes */
function drawNotes(parent, notes) {
  /** @param {Note} n */
  const create = (n) => element('small', n.className, ...n.pieces.map(createPiece));
  syncChildren(parent, notes, (n) => JSON.stringify(n), create, () => {});
}

/** @param {Piece} piece */
function createPiece(piece) {
  if (typeof piece === 'string') {
    return piece;
  }
  return 'name' in piece ? lockLink(piece.name) : isolated(piece.owner);
}

/**
 * Returns the notes for a collapsed row: those of the shown holder and the oldest reservation.
 * @param {Semaphore} s @param {boolean} stale
 */
function summaryNotes(s, stale) {
  const shown = shownHolder(s);
  const otherHolders = s.holders.filter((h) => h !== shown);
  const mark = s.holding > s.holders.length ? '+' : '';
  const notes = shown ? holderNotes(shown, 3, stale) : [];
  if (shown?.finished) {
    notes.unshift(note('', `released, kept until ${timestamp(shown.expiresAt ?? 0)} for its minimum hold time`));
  }
  if (s.permitsInUse && s.permitLimit && s.permitLimit > 1) {
    notes.unshift(note('permits', `${s.permitsInUse.toLocaleString()} of ${s.permitLimit.toLocaleString()} permits in use`));
  } else if (shown?.shared) {
    notes.unshift(note('permits', 'shared'));
  }
  const revoked = otherHolders.filter((h) => h.cutoff?.reason === 'revoked' && !h.finished).length;
  if (revoked > 0) {
    notes.push(note('revoked', `${revoked}${mark} of the others revoked`));
  }
  const finished = otherHolders.filter((h) => h.finished).length;
  if (finished > 0) {
    notes.push(note('', `${finished}${mark} of the others finished`));
  }
  if (s.limit) {
    notes.push(limitNote(s.limit));
  }
  const { reservations: [first], reserved } = reservationsOf(s);
  if (first) {
    const others = reserved - 1;
    const more = others > 0 ? ` (and for ${others.toLocaleString()} more)` : '';
    notes.push(note('reserved', 'reserved for ', { owner: first.owner }, ', which is waiting for ', ...awaited(first.waitingFor), more));
  }
  return notes.sort((a, b) => noteRank(a) - noteRank(b));
}

/** @param {Limit} limit @param {string} [suffix] */
const limitNote = (limit, suffix = '') => note('limit', `${limitText(limit)} by `, { owner: limit.owner }, suffix);

/** Describes a name that a multi-lock needs. @param {string} name @param {Limit} [limit] @returns {Piece[]} */
function awaited(name, limit = limitOf(name)) {
  return limit ? [{ name }, ' (', ...limitNote(limit).pieces, ')'] : [{ name }];
}

/** Orders notes by importance, because a row cuts off what does not fit. @param {Note} n */
const noteRank = ({ className }) => (['revoked', 'limit'].includes(className) ? 0 : className === 'lease' ? 2 : 1);

/** @param {Holder} holder @param {number} maxNames how many other names of a multi-lock to list @param {boolean} stale */
function holderNotes(holder, maxNames, stale) {
  const notes = [note('lease', leaseText(holder, stale))];
  if (holder.cutoff && !holder.finished) {
    const stopsBy = holder.expiresAt ? `stops by ${timestamp(lastLeaseEnd(holder, holder.expiresAt))}` : 'held until it is released';
    notes.push(holder.cutoff.reason === 'revoked' ? note('revoked', `revoked, ${stopsBy}`) : note('', `maximum hold time, ${stopsBy}`));
  }
  if (holder.also?.length) {
    const listed = holder.also.slice(0, maxNames);
    const pieces = listed.flatMap((part, i) => [i === 0 ? 'also holds ' : `${mode(listed[i - 1])}, `, { name: part.name }]);
    const rest = holder.also.length - listed.length;
    notes.push(note('', ...pieces, mode(listed[listed.length - 1]) + (rest > 0 ? ` and ${rest} more` : '')));
  }
  return notes;
}

/** Describes a mode other than exclusive. @param {Part} part */
export function mode(part) {
  if (part.shared) {
    return ' (shared)';
  }
  return part.permits ? ` (${part.weight ?? 1} of ${part.permits} permits)` : '';
}

/** @param {Holder} holder @param {boolean} stale */
function timeHeld(holder, stale) {
  if (holder.finished) {
    return 'finished'; // the cluster does not report when the holder released the lock
  }
  return stale ? '?' : duration(heldFor(holder));
}

/** @param {Holder} holder @param {boolean} stale */
function timeLeft(holder, stale) {
  if (stale || isUnchecked(holder)) {
    return isOverdue(holder) ? 'expired?' : '?';
  }
  if (isOverdue(holder)) {
    return 'expired';
  }
  return holder.expiresAt ? duration(Math.max(0, Date.parse(holder.expiresAt) - now())) : 'no TTL';
}

/** @param {string} name */
function createDetails(name) {
  const lists = [element('ul', 'holders'), element('ul', 'reservations'), element('ol', 'line')];
  return detailsRow(element('div', 'notes'), ...lists, element('p', 'rest'), link(historyOf(name), 'History of this lock'));
}

/** @param {HTMLTableRowElement} row @param {Semaphore} s @param {Mark} mark */
function updateDetails(row, s, mark) {
  const [limit, holders, reservationList, line, rest] = row.cells[0].children;
  const { reservations, reserved } = reservationsOf(s);
  drawNotes(limit, s.limit ? [limitNote(s.limit, ` since ${timestamp(s.limit.since)}. Change it with “semanode limit”.`)] : []);
  syncChildren(holders, s.holders, (h) => h.holderToken, (h) => createHolder(s.name, h), (item, h) => updateHolder(item, s, h, mark === '?'));
  syncChildren(reservationList, reservations, (r) => `${r.since} ${r.owner}`, createReservation, updateReservation);
  syncChildren(line, s.line ?? [], (w) => `${w.since} ${w.owner}`, createWaiter, (item, w) => updateWaiter(item, w, s));
  setText(rest, restText([
    [s.holding - s.holders.length, 'more holding'],
    [reserved - reservations.length, 'more reserved'],
    [s.waiting - (s.line?.length ?? 0), 'more waiting'],
  ], mark));
}

/** @param {string} name @param {Holder} holder */
function createHolder(name, holder) {
  const buttons = [false, true].map((force) => {
    const button = element('button', force ? 'danger' : 'primary', force ? 'Force release…' : 'Revoke…');
    button.type = 'button';
    button.ariaLabel = `${force ? 'Force-release' : 'Revoke'} ${readable(name)}, held by ${readable(holder.owner)}`;
    return button;
  });
  return element('li', '', element('div', '', element('bdi', '', readable(holder.owner)), element('small'), element('div', 'notes')), element('div', 'actions', ...buttons));
}

/** @param {HTMLLIElement} item @param {Semaphore} s @param {Holder} holder @param {boolean} stale */
function updateHolder(item, s, holder, stale) {
  const until = holder.finished ? 'released, minimum hold time until' : isOverdue(holder) ? 'expired at' : 'until';
  const facts = [`since ${timestamp(holder.createdAt)}`, holder.expiresAt ? `${until} ${timestamp(holder.expiresAt)}` : 'no TTL, so it cannot be revoked'];
  if (holder.slots?.length && (holder.permits ?? 1) > 1) {
    facts.push(`${holder.slots.length > 1 ? 'slots' : 'slot'} ${holder.slots.join(', ')}`);
  }
  if (holder.shared) {
    facts.push('shared');
  }
  facts.push(`token ${holder.holderToken}`);
  const [revoke, force] = item.querySelectorAll('button');
  revoke.hidden = !holder.expiresAt || Boolean(holder.finished); // a revocation would not end it
  revoke.onclick = () => askToEnd(s, holder, false);
  force.onclick = () => askToEnd(s, holder, true);
  setText(item.children[0].children[1], facts.join(' · '));
  drawNotes(item.children[0].children[2], holderNotes(holder, Infinity, stale));
}

/** @param {Reservation} reservation */
const createReservation = (reservation) => element('li', '', element('div', '', element('bdi', '', readable(reservation.owner)), element('div', 'notes')));

/** @param {HTMLLIElement} item @param {Reservation} reservation */
function updateReservation(item, { weight, shared, since, waitingFor }) {
  const what = shared ? 'reserved (shared)' : weight ? `reserved ${weight} permits` : 'reserved';
  drawNotes(item.children[0].children[1], [note('reserved', `${what}, waiting for `, ...awaited(waitingFor), ` · requested at ${timestamp(since)}`)]);
}

/** @param {Waiter} waiter */
const createWaiter = (waiter) => element('li', '', element('bdi', '', readable(waiter.owner)), element('div', '', element('small'), element('div', 'notes')));

/** @param {HTMLLIElement} item @param {Waiter} waiter @param {Semaphore} s */
function updateWaiter(item, waiter, { name, limit }) {
  const facts = [`waiting for ${duration(between(waiter.since))}`, requestedMode(waiter)];
  if (waiter.names) {
    facts.push(`multi-lock of ${waiter.names} names`);
  }
  const [text, notes] = item.children[1].children;
  setText(text, facts.join(' · '));
  const others = (waiter.also ?? []).flatMap((part, i) => [i === 0 ? 'also needs ' : ', ', ...awaited(part.name), mode(part)]);
  drawNotes(notes, [
    ...(waiter.names && limit ? [note('limit', 'waiting for ', ...awaited(name, limit))] : []),
    ...(others.length > 0 ? [note('', ...others)] : []),
  ]);
}

/** @param {Waiter} waiter */
export function requestedMode({ shared, permits = 1, weight = 1 }) {
  if (shared) {
    return 'read (shared)';
  }
  return permits > 1 ? `${weight} of ${permits} permits` : 'write (exclusive)';
}
