// @ts-check
// The orders in which the table can list locks.

import { isOverdue } from './lease.js';
import { heldFor } from './time.js';

/** @import { Semaphore } from './api.js' */

/** Returns the holder that represents a lock in the table: the oldest that still works, if any does. @param {Semaphore} s */
export function shownHolder({ holders }) {
  const unfinished = holders.filter((holder) => !holder.finished);
  return unfinished.find((holder) => !holder.expired) ?? unfinished[0] ?? holders[0];
}

/** Sorts a lock without a working holder before all others. @param {Semaphore} s @param {number} at */
function workingFor(s, at) {
  const holder = shownHolder(s);
  return holder && !holder.finished ? heldFor(holder, at) : -Infinity;
}

/** @param {Semaphore} s */
function deadlineOf(s) {
  const expiresAt = shownHolder(s)?.expiresAt;
  return expiresAt ? Date.parse(expiresAt) : Infinity;
}

/** Remembers the first polled deadline of each lock. With current deadlines, each renewal would move a row. */
export class Deadlines {
  /** @type {Map<string, {token: string | undefined, deadline: number}>} by name */
  #first = new Map();

  /** Records the deadline of a lock that was just polled, unless its holder has one already. @param {Semaphore} s */
  record(s) {
    if (!this.#recorded(s)) {
      this.#first.set(s.name, { token: shownHolder(s)?.holderToken, deadline: deadlineOf(s) });
    }
  }

  /** Forgets the names that are no longer in use. @param {Map<string, Semaphore>} held */
  retain(held) {
    this.#first = new Map([...this.#first].filter(([name]) => held.has(name)));
  }

  /** Returns the sort key of a lock. A lock with an expired holder comes first. @param {Semaphore} s */
  keyOf(s) {
    if (s.holders.some(isOverdue)) {
      return -Infinity;
    }
    return this.#recorded(s)?.deadline ?? deadlineOf(s);
  }

  /** @param {Semaphore} s */
  #recorded(s) {
    const first = this.#first.get(s.name);
    return first?.token === shownHolder(s)?.holderToken ? first : undefined;
  }
}

/** @typedef {(s: Semaphore, at: number, deadlines: Deadlines) => string | number} SortKey */

/** The values by which locks can be sorted. @type {Record<string, SortKey>} */
export const sortKeys = {
  name: (s) => s.name,
  owner: (s) => shownHolder(s)?.owner ?? '',
  held: workingFor,
  left: (s, _, deadlines) => deadlines.keyOf(s),
  waiting: (s) => s.waiting,
};

/** @param {string | number} a @param {string | number} b */
export const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);
