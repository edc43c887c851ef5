// @ts-check
// Counts locks, and tracks which counts are not exact.

import { isUnchecked } from './lease.js';

/** @import { Holder, Semaphore } from './api.js' */

/** @typedef {'' | '+' | '?'} Mark follows a count that is exact, a lower bound, or only the last known value */
/** @typedef {{owner: string, held: Count, expired: Count}} Share */

export class Count {
  /** @param {number} value @param {Mark} mark */
  constructor(value, mark) {
    this.value = value;
    this.mark = mark;
  }

  /** Adds a part. The sum is as uncertain as its least certain part. @param {number} value @param {Mark} [mark] */
  add(value, mark = '') {
    this.value += value;
    if (mark === '?' || this.mark === '') {
      this.mark = mark;
    }
  }

  /** Whether the count is known to be zero. */
  get none() {
    return this.value === 0 && this.mark === '';
  }

  /** Returns a text such as "1 lock" or "300+ locks". @param {string} noun in the singular */
  of(noun) {
    return `${this} ${noun}${this.value === 1 && this.mark !== '+' ? '' : 's'}`;
  }

  toString() {
    return this.value.toLocaleString() + this.mark;
  }
}

/** The counts of a group, or of the whole table. */
export class Tally {
  /** @type {Map<string, Share>} by owner */
  shares = new Map();
  firstGrant = Infinity; // of the holders that are still working
  firstWait = Infinity;

  /** @param {Semaphore[]} locks @param {Mark} mark "+" if some locks are missing, or "?" if they may be out of date */
  constructor(locks, mark) {
    /** The holders that the API omits. It lists only the first 100 of each name. */
    this.unlisted = locks.reduce((sum, s) => sum + s.holding - s.holders.length, 0);
    /** @type {Mark} of the counts that need every holder */
    this.holderMark = mark || (this.unlisted > 0 ? '+' : '');
    this.names = new Count(locks.length, mark);
    this.held = new Count(0, mark); // names, unlike the counts below
    this.waiting = new Count(0, mark);
    this.expired = new Count(0, this.holderMark);
    this.revoked = new Count(0, this.holderMark);
    for (const lock of locks) {
      this.#addLock(lock);
    }
  }

  /** @param {Semaphore} lock */
  #addLock(lock) {
    let surelyHeld = false;
    let maybeHeld = lock.holding > lock.holders.length;
    let doubtful = maybeHeld;
    for (const holder of lock.holders) {
      const unchecked = isUnchecked(holder);
      surelyHeld ||= !holder.expired && !unchecked;
      maybeHeld ||= !holder.expired;
      doubtful ||= unchecked;
      this.#addHolder(holder, unchecked);
    }
    this.held.add(Number(maybeHeld), doubtful && !surelyHeld ? '?' : '');
    this.waiting.add(lock.waiting);
    if (lock.line?.length) {
      this.firstWait = Math.min(this.firstWait, Date.parse(lock.line[0].since));
    }
  }

  /** @param {Holder} holder @param {boolean} unchecked whether it may have expired or renewed unnoticed */
  #addHolder({ owner, expired, finished, cutoff, createdAt }, unchecked) {
    const share = this.#shareOf(owner);
    const doubt = unchecked ? '?' : '';
    share.held.add(expired ? 0 : 1, doubt);
    if (finished) {
      return;
    }
    for (const count of [this.expired, share.expired]) {
      if (expired) {
        count.add(1, doubt);
      } else if (unchecked) {
        count.add(0, '+');
      }
    }
    if (expired) {
      return;
    }
    this.firstGrant = Math.min(this.firstGrant, Date.parse(createdAt));
    if (cutoff?.reason === 'revoked') {
      this.revoked.add(1, doubt);
    }
  }

  /** @param {string} owner */
  #shareOf(owner) {
    let share = this.shares.get(owner);
    if (!share) {
      share = { owner, held: new Count(0, this.holderMark), expired: new Count(0, this.holderMark) };
      this.shares.set(owner, share);
    }
    return share;
  }
}
