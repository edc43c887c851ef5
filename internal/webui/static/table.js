// @ts-check
// The table of semaphores.

import { byID, element, readable, setText, syncChildren } from './dom.js';
import { askToRelease } from './release.js';
import { between, clock, duration, now } from './time.js';

/** @import { Holder, Semaphore, Waiter } from './api.js' */
/** @import { Semaphores } from './semaphores.js' */

/** @type {Set<string>} names whose details are shown */
const open = new Set();

/** @param {Semaphores} semaphores @param {() => void} redraw */
export function drawSemaphores(semaphores, redraw) {
  const { all, first } = semaphores.shown;
  const rows = first.flatMap((s) => (open.has(s.name) ? [{ s, details: false }, { s, details: true }] : [{ s, details: false }]));
  syncChildren(
    byID('semaphores'),
    rows,
    ({ s, details }) => (details ? 'details ' : 'row ') + s.name,
    ({ s, details }) => (details ? createDetails() : createRow(s.name, redraw)),
    (made, { s, details }) => (details ? updateDetails(made, s) : updateRow(made, s)),
  );
  byID('more').hidden = first.length === all && !semaphores.more;
  setText(byID('count'), countText(semaphores, all, first.length));
}

/** @param {Semaphores} semaphores @param {number} all @param {number} shown */
function countText(semaphores, all, shown) {
  if (!semaphores.known) {
    return semaphores.refusal ? '' : 'Loading…';
  }
  const under = semaphores.prefix ? ` with prefix “${readable(semaphores.prefix)}”` : '';
  if (all === 0) {
    return `No locks${under} are held.`;
  }
  if (semaphores.more) {
    return `Showing the first ${shown} locks${under}. Filter by prefix to find others.`;
  }
  const locks = `${all.toLocaleString()} ${all === 1 ? 'lock' : 'locks'}${under}.`;
  return shown < all ? `Showing the first ${shown} of ${locks}` : locks;
}

/** @param {string} className @param {string} label for narrow screens, where the table has no header row */
function cell(className, label) {
  const made = element('td', className);
  made.setAttribute('role', 'cell');
  made.dataset.label = label;
  return made;
}

/** @param {string} name @param {() => void} redraw */
function createRow(name, redraw) {
  const toggle = element('button', 'toggle', element('bdi', '', readable(name)));
  toggle.type = 'button';
  toggle.addEventListener('click', () => {
    if (!open.delete(name)) {
      open.add(name);
    }
    redraw();
  });
  const head = element('th', 'name', toggle);
  head.scope = 'row';
  head.setAttribute('role', 'rowheader');
  const holder = cell('holder', 'Held by');
  holder.append(element('bdi'), element('span', 'others'));
  const row = element('tr', '', head, holder, cell('time', 'Held for'), cell('time', 'Time left'), cell('waiting', 'Waiting'));
  row.setAttribute('role', 'row');
  return row;
}

/** @param {HTMLTableRowElement} row @param {Semaphore} s */
function updateRow(row, s) {
  const [name, holder, held, left, waiting] = row.cells;
  name.firstElementChild?.setAttribute('aria-expanded', String(open.has(s.name)));
  const oldest = s.holders[0];
  setText(holder.children[0], readable(oldest?.owner ?? ''));
  setText(holder.children[1], s.holding > 1 ? `and ${(s.holding - 1).toLocaleString()} more` : '');
  setText(held, oldest ? duration(between(oldest.createdAt)) : '');
  setText(left, oldest ? timeLeft(oldest) : '');
  left.classList.toggle('overdue', Boolean(oldest) && isOverdue(oldest));
  const longest = s.line?.[0];
  setText(waiting, s.waiting === 0 ? '' : `${s.waiting.toLocaleString()}${longest ? `, for ${duration(between(longest.since))}` : ''}`);
}

/** @param {Holder} holder */
const isOverdue = (holder) => Boolean(holder.expired) && !holder.finished;

/** @param {Holder} holder */
function timeLeft(holder) {
  if (isOverdue(holder)) {
    return 'expired';
  }
  return duration(Math.max(0, Date.parse(holder.expiresAt) - now()));
}

function createDetails() {
  const inside = cell('', '');
  inside.colSpan = 5;
  inside.append(element('ul', 'holders'), element('ol', 'line'), element('p', 'rest'));
  const row = element('tr', 'details', inside);
  row.setAttribute('role', 'row');
  return row;
}

/** @param {HTMLTableRowElement} row @param {Semaphore} s */
function updateDetails(row, s) {
  const [holders, line, rest] = row.cells[0].children;
  syncChildren(holders, s.holders, (h) => h.holderToken, (h) => createHolder(s.name, h), updateHolder);
  syncChildren(line, s.line ?? [], (w) => `${w.since} ${w.owner}`, createWaiter, updateWaiter);
  const unseen = [
    [s.holding - s.holders.length, 'more holding'],
    [s.waiting - (s.line?.length ?? 0), 'more waiting'],
  ].filter(([n]) => Number(n) > 0);
  const facts = unseen.map(([n, what]) => `${n.toLocaleString()} ${what}`);
  if (s.permitsInUse && s.permitLimit && s.permitLimit > 1) {
    facts.push(`${s.permitsInUse.toLocaleString()} of ${s.permitLimit.toLocaleString()} permits in use`);
  }
  setText(rest, facts.join(', '));
}

/** @param {string} name @param {Holder} holder */
function createHolder(name, holder) {
  const release = element('button', 'danger', 'Release…');
  release.type = 'button';
  release.setAttribute('aria-label', `Force-release ${readable(name)}, held by ${readable(holder.owner)}`);
  release.addEventListener('click', () => askToRelease(name, holder));
  return element('li', '', element('div', '', element('bdi', '', readable(holder.owner)), element('small')), release);
}

/** @param {HTMLLIElement} item @param {Holder} holder */
function updateHolder(item, holder) {
  const facts = [`since ${clock(holder.createdAt)}`, `${holder.finished ? 'released, minimum hold time until' : isOverdue(holder) ? 'expired at' : 'until'} ${clock(holder.expiresAt)}`];
  if (holder.slots?.length && (holder.permits ?? 1) > 1) {
    facts.push(`${holder.slots.length > 1 ? 'slots' : 'slot'} ${holder.slots.join(', ')}`);
  }
  if (holder.shared) {
    facts.push('shared');
  }
  facts.push(`token ${holder.holderToken}`);
  setText(item.children[0].children[1], facts.join(' · '));
}

/** @param {Waiter} waiter */
const createWaiter = (waiter) => element('li', '', element('bdi', '', readable(waiter.owner)), element('small'));

/** @param {HTMLLIElement} item @param {Waiter} waiter */
const updateWaiter = (item, waiter) => setText(item.children[1], `waiting for ${duration(between(waiter.since))}`);
