// @ts-check
// The list of locks that expired or were force-released.

import { byID, element, readable, setText, syncChildren } from './dom.js';
import { isOverdue, isUnchecked } from './lease.js';
import { nameLink } from './route.js';
import { mostEnded } from './semaphores.js';
import { between, duration, timestamp } from './time.js';

/** @import { Ended, Semaphore } from './api.js' */
/** @import { Semaphores } from './semaphores.js' */

/** @param {Semaphores} semaphores @param {boolean} outage whether the cluster may be unable to report changes */
export function drawEnded(semaphores, outage) {
  const unreclaimed = [...semaphores.held.values()].flatMap(expiredHolders);
  const ended = [...semaphores.ended, ...unreclaimed].filter((e) => e.name.startsWith(semaphores.prefix));
  ended.sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  syncChildren(
    byID('ended'),
    ended.slice(0, mostEnded),
    (e) => `${e.holderToken} ${Boolean(e.forced)} ${e.name}`,
    createEnded,
    (item, e) => setText(item.lastElementChild, `${duration(between(e.at))} ago`),
  );
  setText(byID('ended-note'), gapText(semaphores, outage) || extentText(semaphores, ended.length));
}

/** The watch reports an expiry only when the cluster reclaims the lock. @param {Semaphore} s @returns {Ended[]} */
function expiredHolders({ name, holders }) {
  return holders.filter(isOverdue).map(({ owner, holderToken, expiresAt = '' }) => ({ name, owner, holderToken, at: expiresAt }));
}

/** Returns why the list may lack a lock, or "". @param {Semaphores} semaphores @param {boolean} outage */
function gapText({ tooMuch, followed, resumed, followedSince, held }, outage) {
  if (tooMuch) {
    return 'This list requires live updates, which are limited to 10,000 locks and four tabs. Filter by prefix, close other tabs, or see History.';
  }
  if (outage || !followed) {
    return 'This list has a gap while there are no live updates. See History.';
  }
  if (resumed) {
    return `This list has a gap before ${timestamp(followedSince)}, when the filter changed or live updates resumed. See History.`;
  }
  if ([...held.values()].some((s) => s.holders.some(isUnchecked))) {
    return 'This list has a gap, because some locks have not been checked for an expiry recently.';
  }
  return '';
}

/** Describes what a list without a gap covers. @param {Semaphores} semaphores @param {number} length */
function extentText({ prefix, followedSince }, length) {
  if (length === 0) {
    return `None${prefix ? ` with prefix “${readable(prefix)}”` : ''} since ${timestamp(followedSince)}.`;
  }
  return length >= mostEnded ? `These are the latest ${mostEnded}. See History for more.` : '';
}

/** @param {Ended} ended */
const createEnded = (ended) => element(
  'li',
  '',
  element('span', 'name', nameLink(ended.name)),
  element('span', ended.forced ? 'forced' : 'ran-out', ended.forced ? 'force-released' : 'expired'),
  element('small', '', 'was held by ', element('bdi', '', readable(ended.owner))),
  element('time'),
);
