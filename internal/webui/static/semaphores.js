// @ts-check
// What is held under a prefix, as far as this page knows it.

import { get, Refusal, watch } from './api.js';

/** @import { Ended, Page, Semaphore } from './api.js' */

const mostFollowed = 10_000; // of more names the page does not follow every change
const mostStreams = 4; // in all tabs together: browsers open six connections to a node, and questions need some
const mostEnded = 50;
const refreshEvery = 3000;
const longestPause = 5000;

/**
 * One stream tells the changes. Touches are not among them, so the time that is left is asked for now and then, for
 * what is shown. If there is too much to follow, or the node has no such stream, everything shown is asked for like
 * that.
 */
export class Semaphores {
  prefix = '';
  wanted = 100; // how many to show
  /** @type {Map<string, Semaphore>} */
  held = new Map();
  /** @type {Ended[]} the latest first */
  ended = [];
  known = false; // whether anything has been told yet
  followed = false; // whether each change is told
  more = false; // whether there are others that are not in held
  tooMuch = false; // whether the page has given up following every change
  /** @type {Refusal | null} why nothing is told */
  refusal = null;

  #stream = new AbortController();
  #changed;
  #wake = () => {};

  /** @param {() => void} changed is called after each change */
  constructor(changed) {
    this.#changed = changed;
    this.#follow();
    this.#keepAsking();
  }

  /** Those to show, in order of name. */
  get shown() {
    const all = [...this.held.values()].filter((s) => s.name.startsWith(this.prefix));
    all.sort((a, b) => (a.name < b.name ? -1 : 1));
    return { all: all.length, first: all.slice(0, this.wanted) };
  }

  /** @param {string} prefix */
  search(prefix) {
    this.prefix = prefix;
    this.wanted = 100;
    this.reconnect();
    this.#changed();
  }

  showMore() {
    this.wanted += 100;
    this.#changed();
    this.refresh();
  }

  /** Begins a new stream, as the one that there is may tell nothing any more. */
  reconnect() {
    this.followed = this.tooMuch = false;
    this.#stream.abort();
    this.#wake();
  }

  async #follow() {
    for (let pause = 250; ; pause = Math.min(2 * pause, longestPause)) {
      this.#stream = new AbortController();
      const { signal } = this.#stream;
      let full = false;
      try {
        full = await takeStream(() => this.#readChanges(signal));
      } catch {
        this.refresh(); // tells what is the matter, if more than the stream is
      }
      if (signal.aborted && !full) {
        pause = 125;
        continue;
      }
      if (this.followed) {
        pause = 250;
      }
      if (full) {
        this.refresh();
      }
      this.#stream.abort();
      this.followed = false;
      this.tooMuch = full;
      this.#changed();
      await new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
        setTimeout(resolve, full ? 60_000 : pause);
      });
    }
  }

  /** Returns true if there is too much to follow. @param {AbortSignal} signal */
  async #readChanges(signal) {
    /** @type {Map<string, Semaphore>} */
    let told = new Map();
    let synced = false;
    for await (const change of watch(this.prefix, signal)) {
      if (signal.aborted) {
        return false;
      }
      if (change.restart) {
        told = new Map(); // what is shown stays until everything has been told again
        synced = false;
      }
      for (const semaphore of change.semaphores ?? []) {
        if (semaphore.holding > 0 || semaphore.waiting > 0) {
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
      if (!document.hidden) {
        await this.refresh();
      }
    }
  }

  /** Asks for what is shown. */
  async refresh() {
    const { prefix } = this;
    /** @type {Semaphore[]} */
    const found = [];
    let after = '';
    try {
      do {
        const page = /** @type {Page} */ ((await get('v1/list', { prefix, after, line: '10' })).body);
        found.push(...page.semaphores);
        after = page.next ?? '';
      } while (after && found.length < this.wanted);
    } catch (error) {
      if (!this.followed && error instanceof Refusal) {
        this.refusal = error;
        this.#changed();
      }
      return;
    }
    if (prefix !== this.prefix) {
      return;
    }
    if (this.followed) {
      for (const semaphore of found) {
        this.#renew(semaphore);
      }
    } else {
      this.held = new Map(found.map((semaphore) => [semaphore.name, semaphore]));
      this.known = true;
      this.more = after !== '';
      this.refusal = null;
    }
    this.#changed();
  }

  /** Copies the expiry of each known holder, which the stream does not update. @param {Semaphore} asked */
  #renew(asked) {
    for (const holder of this.held.get(asked.name)?.holders ?? []) {
      const renewed = asked.holders.find((h) => h.holderToken === holder.holderToken);
      if (renewed) {
        holder.expiresAt = renewed.expiresAt;
        holder.expired = renewed.expired;
      }
    }
  }
}

/**
 * Reads a stream, unless other tabs have as many as there may be. Then it returns true: that is too much, too.
 * @param {() => Promise<boolean>} read
 */
async function takeStream(read) {
  if (!navigator.locks) { // browsers have them only over TLS and on this machine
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
