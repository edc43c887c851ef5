// @ts-check
// The UI's view of the locks under a prefix.

import { get, Refusal, watch } from './api.js';
import { heldFor, now } from './time.js';

/** @import { Ended, Page, Semaphore } from './api.js' */

const mostFollowed = 10_000; // with more names, the UI polls instead of watching
const mostStreams = 4; // across all tabs: browsers open six connections per node, and other requests need some
const mostEnded = 50;
const refreshEvery = 3000;
const longestPause = 5000;

/** Returns the holder that represents a lock in the table: the oldest that has not finished, or else the oldest. @param {Semaphore} s */
export const shownHolder = (s) => s.holders.find((holder) => !holder.finished) ?? s.holders[0];

/** Sorts a lock without a working holder before all others. @param {Semaphore} s @param {number} at */
function workingFor(s, at) {
  const holder = shownHolder(s);
  return holder && !holder.finished ? heldFor(holder, at) : -Infinity;
}

/** The values by which locks can be sorted. @type {Map<string, (s: Semaphore, at: number) => string | number>} */
export const sortKeys = new Map(Object.entries({
  name: (/** @type {Semaphore} */ s) => s.name,
  owner: (/** @type {Semaphore} */ s) => shownHolder(s)?.owner ?? '',
  held: workingFor,
  waiting: (/** @type {Semaphore} */ s) => s.waiting,
}));

/** @param {string | number} a @param {string | number} b */
const compare = (a, b) => (a < b ? -1 : a > b ? 1 : 0);

/** Applies the rule of the list route's search parameter. @param {Semaphore} s @param {string} text in lower case */
function matches(s, text) {
  return s.name.toLowerCase().includes(text) ||
    [s.holders, s.line, s.reservations].some((list) => list?.some(({ owner }) => owner.toLowerCase().includes(text)));
}

/**
 * A watch stream delivers the changes. It omits renewals, so the expiry times of the displayed locks are polled. If
 * there are too many locks to watch, or the node does not support watches, all displayed data is polled.
 */
export class Semaphores {
  prefix = '';
  text = ''; // that a name or an owner must contain
  sortKey = 'name';
  descending = false;
  visible = true; // whether the table is displayed, and so needs polling
  wanted = 100; // how many to show
  /** @type {Map<string, Semaphore>} */
  held = new Map();
  /** @type {Ended[]} newest first */
  ended = [];
  known = false; // whether any data has arrived
  followed = false; // whether the watch is live
  more = false; // whether more locks exist than are in held
  /** @type {string | null} how far the first poll of a search has come, while it runs */
  searchedTo = null;
  tooMuch = false; // whether the UI has fallen back to polling
  /** @type {Refusal | null} the error that prevents updates */
  refusal = null;

  #stream = new AbortController();
  #poll = new AbortController();
  #nextPoll = 0; // by performance.now()
  #changed;
  #wake = () => {};

  /** @param {() => void} changed is called after each change */
  constructor(changed) {
    this.#changed = changed;
    this.#follow();
    this.#keepAsking();
  }

  /** Returns the semaphores to display, in order, and the number of known matches. */
  get shown() {
    const text = this.text.toLowerCase();
    const keyOf = sortKeys.get(this.sortKey) ?? ((s) => s.name);
    const at = now();
    const all = [...this.held.values()].filter((s) => s.name.startsWith(this.prefix) && matches(s, text)).map((s) => ({ s, key: keyOf(s, at) }));
    all.sort((a, b) => (this.descending ? -1 : 1) * compare(a.key, b.key) || compare(a.s.name, b.s.name));
    return { all: all.length, first: all.slice(0, this.wanted).map(({ s }) => s) };
  }

  /** @param {string} prefix @param {string} text */
  filter(prefix, text) {
    if (prefix === this.prefix && text === this.text) {
      return;
    }
    const samePrefix = prefix === this.prefix;
    this.prefix = prefix;
    this.text = text;
    this.wanted = 100;
    if (!samePrefix) {
      this.reconnect();
    }
    this.searchedTo = this.followed ? null : '';
    this.refresh();
    this.#changed();
  }

  /** @param {string} key one of sortKeys @param {boolean} descending */
  sort(key, descending) {
    this.sortKey = key;
    this.descending = descending;
    if (this.followed) {
      this.#refreshIfIdle(); // other locks are now displayed
    }
    this.#changed();
  }

  showMore() {
    this.wanted += 100;
    this.#changed();
    this.refresh();
  }

  /** Restarts the watch, because the current stream may have stalled. */
  reconnect() {
    this.followed = this.tooMuch = false;
    this.#stream.abort();
    this.#wake();
  }

  async #follow() {
    for (let pause = 250; ; pause = Math.min(2 * pause, longestPause)) {
      this.#stream = new AbortController();
      const { signal } = this.#stream;
      const began = performance.now();
      let full = false;
      try {
        full = await takeStream(() => this.#readChanges(signal));
      } catch {
        this.#refreshIfIdle(); // reports the error if it affects more than the watch
      }
      if (signal.aborted && !full) {
        pause = 125;
        continue;
      }
      if (this.followed && performance.now() - began > 1000) {
        pause = 250; // a shorter watch counts toward the backoff, because each one resends the whole state
      }
      this.#stream.abort();
      this.followed = false;
      if (full) {
        this.#refreshIfIdle();
      }
      this.tooMuch = full;
      this.#changed();
      await new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
        setTimeout(resolve, full ? 60_000 : pause * (1 - Math.random() / 2));
      });
    }
  }

  /** Returns true if there are too many locks to watch. @param {AbortSignal} signal */
  async #readChanges(signal) {
    /** @type {Map<string, Semaphore>} */
    let told = new Map();
    let synced = false;
    for await (const change of watch(this.prefix, signal)) {
      if (signal.aborted) {
        return false;
      }
      if (change.restart) {
        told = new Map(); // keep displaying the old state until the new one is complete
        synced = false;
      }
      for (const semaphore of change.semaphores ?? []) {
        if (semaphore.holding > 0 || semaphore.waiting > 0 || semaphore.reserved) {
          told.set(semaphore.name, semaphore);
        } else {
          told.delete(semaphore.name);
        }
      }
      this.ended = [...(change.ended ?? []).reverse(), ...this.ended].slice(0, mostEnded);
      if (told.size > mostFollowed) {
        return true;
      }
      if (change.synced) {
        synced = true;
        this.tooMuch = false;
        this.held = told;
        this.known = this.followed = true;
        this.more = false;
        this.searchedTo = null;
        this.refusal = null;
      }
      if (synced) {
        this.#changed();
      }
    }
    return false;
  }

  async #keepAsking() {
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, refreshEvery));
      if (!document.hidden && this.visible && performance.now() >= this.#nextPoll) {
        this.refresh();
      }
    }
  }

  #refreshIfIdle() {
    if (this.#nextPoll < Infinity) {
      this.refresh();
    }
  }

  /** Polls the displayed locks. It cancels a poll in progress. */
  async refresh() {
    this.#poll.abort();
    this.#poll = new AbortController();
    const { signal } = this.#poll;
    const began = performance.now();
    let rest = 0;
    this.#nextPoll = Infinity;
    try {
      await (this.followed ? this.#pollRenewals(signal) : this.#pollLocks(signal));
      rest = Math.min(5 * (performance.now() - began), 60_000); // a search of all names must not keep the leader busy
    } catch (error) {
      if (!signal.aborted && !this.followed && error instanceof Refusal) {
        this.refusal = error;
      }
    }
    if (!signal.aborted) {
      this.#nextPoll = performance.now() + rest;
      this.#changed();
    }
  }

  /** Replaces the known locks with the first matches, in the order of their names. @param {AbortSignal} signal */
  async #pollLocks(signal) {
    /** @type {Map<string, Semaphore>} */
    const found = new Map();
    for (let after = '', done = false; !done; ) {
      const page = /** @type {Page} */ ((await get('v1/list', { prefix: this.prefix, search: this.text, after, line: '10' }, signal)).body);
      if (signal.aborted || this.followed) {
        return;
      }
      for (const semaphore of page.semaphores) {
        found.set(semaphore.name, semaphore);
      }
      after = page.next ?? '';
      done = after === '' || found.size >= this.wanted;
      if (done || this.searchedTo !== null) { // a repeated search keeps its old results until it is complete
        this.held = found;
        this.known = true;
        this.more = after !== '';
        this.searchedTo = done ? null : after;
        this.refusal = null;
        this.#changed();
      }
    }
  }

  /** Reads only the pages that have a displayed lock. @param {AbortSignal} signal */
  async #pollRenewals(signal) {
    const missing = new Set(this.shown.first.map((s) => s.name));
    let after = '';
    for (const name of [...this.held.keys()].sort()) {
      if (missing.has(name)) {
        const page = /** @type {Page} */ ((await get('v1/list', { prefix: this.prefix, after }, signal)).body);
        for (const semaphore of page.semaphores) {
          this.#renew(semaphore);
          missing.delete(semaphore.name);
        }
      }
      after = name;
    }
  }

  /** Copies the TTL, last renewal, expiry and cutoff of each known holder, which the stream does not update. @param {Semaphore} asked */
  #renew(asked) {
    for (const holder of this.held.get(asked.name)?.holders ?? []) {
      const renewed = asked.holders.find((h) => h.holderToken === holder.holderToken);
      const outdated = holder.cutoff?.reason === 'revoked' && renewed?.cutoff?.reason !== 'revoked'; // the stream was faster
      if (renewed && !outdated) {
        holder.cutoff = renewed.cutoff;
        holder.timeout = renewed.timeout;
        holder.expiresAt = renewed.expiresAt;
        holder.updatedAt = renewed.updatedAt;
        holder.expired = renewed.expired;
      }
    }
  }
}

/**
 * Reads a stream. If other tabs already use all streams, it returns true, so that the caller polls instead.
 * @param {() => Promise<boolean>} read
 */
async function takeStream(read) {
  if (!navigator.locks) { // Web Locks are available only over TLS and on localhost
    return read();
  }
  for (let i = 0; i < mostStreams; i++) {
    let free = false;
    const full = await navigator.locks.request(`stream ${i}`, { ifAvailable: true }, (lock) => {
      free = lock !== null;
      return free && read();
    });
    if (free) {
      return full;
    }
  }
  return true;
}
