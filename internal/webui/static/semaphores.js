// @ts-check
// The UI's view of the locks under a prefix.

import { get, Refusal, watch } from './api.js';

/** @import { Ended, Page, Semaphore } from './api.js' */

const mostFollowed = 10_000; // with more names, the UI polls instead of watching
const mostStreams = 4; // across all tabs: browsers open six connections per node, and other requests need some
const mostEnded = 50;
const refreshEvery = 3000;
const longestPause = 5000;

/**
 * A watch stream delivers the changes. It omits renewals, so the expiry times of the displayed locks are polled. If
 * there are too many locks to watch, or the node does not support watches, all displayed data is polled.
 */
export class Semaphores {
  prefix = '';
  wanted = 100; // how many to show
  /** @type {Map<string, Semaphore>} */
  held = new Map();
  /** @type {Ended[]} newest first */
  ended = [];
  known = false; // whether any data has arrived
  followed = false; // whether the watch is live
  more = false; // whether more locks exist than are in held
  tooMuch = false; // whether the UI has fallen back to polling
  /** @type {Refusal | null} the error that prevents updates */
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

  /** Returns the semaphores to display, sorted by name. */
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
      let full = false;
      try {
        full = await takeStream(() => this.#readChanges(signal));
      } catch {
        this.refresh(); // reports the error if it affects more than the watch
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

  /** Polls the displayed locks. */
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

  /** Copies the expiry and cutoff of each known holder, which the stream does not update. @param {Semaphore} asked */
  #renew(asked) {
    for (const holder of this.held.get(asked.name)?.holders ?? []) {
      const renewed = asked.holders.find((h) => h.holderToken === holder.holderToken);
      const outdated = holder.cutoff?.reason === 'revoked' && renewed?.cutoff?.reason !== 'revoked'; // the stream was faster
      if (renewed && !outdated) {
        holder.cutoff = renewed.cutoff;
        holder.expiresAt = renewed.expiresAt;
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
