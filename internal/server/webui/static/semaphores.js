// @ts-check
// The UI's view of the locks under a prefix.

import { Refusal, watch } from './api.js';
import { expandedNames, isExpanded } from './expanded.js';
import { fold, isFree, isGroup, StableRows } from './folding.js';
import { needsCheck, recordPoll } from './lease.js';
import { compare, Deadlines, sortKeys } from './order.js';
import { Poll } from './poll.js';
import { now } from './time.js';

/** @import { Ended, Semaphore } from './api.js' */
/** @import { Row } from './folding.js' */

const mostFollowed = 10_000; // with more names, the UI polls instead of watching
const mostStreams = 4; // across all tabs: browsers open six connections per node, and other requests need some
export const mostEnded = 50;
const mostPolledInGroup = 300;
const mostHiddenPages = 3; // per poll
const rowsPerRequest = 4; // bounds a poll whose pages fold into few rows
const longestName = 512; // in bytes
const lastCharacter = '\u{10ffff}';
const refreshEvery = 3000;
const longestPause = 5000;

/** Applies the rule of the list route's search parameter. @param {Semaphore} s @param {string} text in lower case */
function matches(s, text) {
  return s.name.toLowerCase().includes(text) ||
    [s.holders, s.line, s.reservations].some((list) => list?.some(({ owner }) => owner.toLowerCase().includes(text)));
}

/**
 * A watch stream delivers the changes. It omits renewals and expiries, so the displayed locks are polled, and in turn
 * the others that may have expired. If there are too many locks to watch, or the node does not support watches, all
 * displayed data is polled.
 */
export class Semaphores {
  prefix = '';
  text = ''; // that a name or an owner must contain
  sortKey = 'name';
  descending = false;
  visible = true; // whether the table is displayed, and so needs polling
  wanted = 100; // how many rows to show
  /** @type {Map<string, Semaphore>} */
  held = new Map();
  /** @type {Ended[]} newest first */
  ended = [];
  known = false; // whether any data has arrived
  followed = false; // whether the watch is live
  followedSince = 0; // when the watch last delivered the whole state
  resumed = false; // whether it has done so more than once, so that ended has a gap
  more = false; // whether the last poll stopped before the last name
  /** @type {string | null} how far the first poll of a search has come, while it runs */
  searchedTo = null;
  tooMuch = false; // whether the UI has fallen back to polling
  /** @type {Refusal | null} the error that prevents updates */
  refusal = null;

  #rows = new StableRows('');
  #deadlines = new Deadlines();
  /** @type {string[]} the expanded names that are known to be locks, rather than the prefixes of groups */
  #expandedLocks = [];
  /** @type {string[]} the names after which the last poll left locks out */
  #cuts = [];
  #polled = false; // whether held is the result of a poll, and polling has continued since
  #checkedTo = ''; // where the checks of hidden locks continue
  #stream = new AbortController();
  #poll = new Poll();
  #nextPoll = 0; // by performance.now()
  #changed;
  #wake = () => {};

  /** @param {() => void} changed is called after each change */
  constructor(changed) {
    this.#changed = changed;
    this.#follow();
    this.#keepAsking();
  }

  /** Whether names are folded into groups. A search or another order is about single locks. */
  get folds() {
    return this.text === '' && this.sortKey === 'name';
  }

  /** Whether neither the watch nor a poll keeps the locks up to date. */
  get stale() {
    return !this.followed && !this.#polled;
  }

  /** Whether every match is loaded. */
  get complete() {
    return this.known && this.#cuts.length === 0 && this.searchedTo === null;
  }

  /** Reports whether every lock of a displayed group is loaded. @param {string} prefix */
  hasAll(prefix) {
    return this.searchedTo !== '' && !this.#cuts.some((name) => name.startsWith(prefix));
  }

  /** Returns the number of requests in a name's queue, or null unless the watch reports it. @param {string} name */
  queueLength(name) {
    return this.followed && name.startsWith(this.prefix) ? (this.held.get(name)?.waiting ?? 0) : null;
  }

  /** Returns the known matches, the number of their rows, and the rows to display, in order: the first and the expanded ones. */
  get shown() {
    const text = this.text.toLowerCase();
    const keyOf = sortKeys[this.sortKey];
    const at = now();
    const locks = [...this.held.values()].filter((s) => s.name.startsWith(this.prefix) && matches(s, text));
    const rows = this.#withExpanded(this.folds ? this.#rows.update(locks, this.complete) : locks);
    const all = rows.map((row) => ({ row, key: isGroup(row) ? row.name : keyOf(row, at, this.#deadlines) }));
    all.sort((a, b) => (this.descending ? -1 : 1) * compare(a.key, b.key) || compare(a.row.name, b.row.name));
    const displayed = all.map(({ row }) => row).filter(({ name }, i) => i < this.wanted || isExpanded(name));
    return { locks, rowCount: all.length, rows: displayed };
  }

  /** Adds a row for each expanded lock that has none, because it is free, in a group or no match. @param {Row[]} rows @returns {Row[]} */
  #withExpanded(rows) {
    /** @param {string} name */
    const rowOf = (name) => rows.find((row) => row.name === name);
    /** @param {string} name */
    const isLock = (name) => this.#expandedLocks.includes(name) || this.held.has(name) || 'holders' in (rowOf(name) ?? {});
    this.#expandedLocks = expandedNames().filter(isLock);
    const missing = this.#expandedLocks.filter((name) => name.startsWith(this.prefix) && !rowOf(name));
    return [...rows, ...missing.map((name) => this.held.get(name) ?? { name, holders: [], holding: 0, waiting: 0, unknown: !this.followed })];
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
      this.#rows = new StableRows(prefix);
      this.reconnect();
    }
    this.searchedTo = this.followed ? null : '';
    this.refresh();
    this.#changed();
  }

  /** Removes the spaces around the filters if nothing matches with them. */
  trimIfEmpty() {
    const prefix = this.prefix.trim();
    const text = this.text.trim();
    const hasSpaces = prefix !== this.prefix || text !== this.text;
    if (hasSpaces && this.complete && this.shown.locks.length === 0) {
      this.filter(prefix, text);
    }
  }

  /** @param {string} key one of sortKeys @param {boolean} descending */
  sort(key, descending) {
    const reordered = key !== this.sortKey || descending !== this.descending;
    this.sortKey = key;
    this.descending = descending;
    if (reordered) {
      this.#deadlines = new Deadlines();
      this.refresh(); // other locks are now displayed
    } else if (this.followed) {
      this.#refreshIfIdle();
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
      const outgrown = full && this.followed;
      this.followed = false;
      if (outgrown) {
        this.refresh(); // a poll in progress reads only renewals
      } else if (full) {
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
      const lostItsNode = change.restart && !change.semaphores && !change.synced; // sent by "semanode ui"
      if (lostItsNode) {
        this.followed = false;
        this.#changed();
      }
      for (const semaphore of change.semaphores ?? []) {
        if (isFree(semaphore)) {
          told.delete(semaphore.name);
        } else {
          told.set(semaphore.name, semaphore);
        }
        for (const holder of semaphore.holders.filter((h) => h.expired)) {
          holder.checkedAt = now();
        }
      }
      this.ended = [...(change.ended ?? []).reverse(), ...this.ended].slice(0, mostEnded);
      if (told.size > mostFollowed) {
        return true;
      }
      if (change.synced) {
        synced = true;
        this.tooMuch = false;
        this.resumed = this.followedSince > 0;
        this.followedSince = now();
        this.held = told;
        this.known = this.followed = true;
        this.more = this.#polled = false;
        this.#cuts = [];
        this.searchedTo = null;
        this.refusal = null;
        if (this.visible) {
          this.refresh(); // a node notices an expiry only with the next log entry
        }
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
      if (document.hidden || !this.visible) {
        this.#polled = false;
      } else if (performance.now() >= this.#nextPoll) {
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
    this.#poll.cancel();
    const poll = new Poll();
    this.#poll = poll;
    this.#nextPoll = Infinity;
    const began = now();
    try {
      await (this.followed ? this.#pollRenewals(poll) : this.#pollLocks(poll));
    } catch (error) {
      // With a live watch, a failure leaves locks unchecked, which the counts show.
      if (!poll.canceled && !this.followed) {
        this.#polled = false;
        this.refusal = error instanceof Refusal ? error : this.refusal;
      }
    }
    if (!poll.canceled) {
      this.#deadlines.retain(this.held);
      const isCheap = this.followed && this.text === ''; // a search can scan many names
      this.#nextPoll = performance.now() + (isCheap ? 0 : poll.rest); // a rest leaves renewals unchecked
      recordPoll(began);
      this.#changed();
    }
  }

  /**
   * Replaces the known locks with the first matches, in the order of their names. It skips the rest of a large group,
   * which would otherwise hide the names after it.
   * @param {Poll} poll
   */
  async #pollLocks(poll) {
    /** @type {Map<string, Semaphore>} */
    const found = new Map();
    const skipped = [];
    const first = !this.known || this.searchedTo !== null;
    const newSearch = first && this.text !== '';
    for (let after = '', done = false, requests = 1; !done; requests++) {
      const page = await poll.list({ prefix: this.prefix, search: this.text, after, line: '10' }, newSearch);
      if (this.followed) {
        return;
      }
      for (const semaphore of page.semaphores) {
        found.set(semaphore.name, semaphore);
        this.#deadlines.record(semaphore);
      }
      after = page.next ?? '';
      const rows = this.folds ? fold([...found.values()], this.prefix) : [...found.values()];
      const groupEnd = endOfLargeGroup(rows, after);
      if (groupEnd) {
        skipped.push(after);
        after = groupEnd;
      }
      const exhausted = this.folds && requests * rowsPerRequest >= this.wanted;
      done = after === '' || rows.length >= this.wanted || exhausted;
      if (done || first) { // a repeated poll keeps its old results until it is complete
        this.held = new Map(found);
        this.known = this.#polled = true;
        this.more = after !== '';
        this.#cuts = this.more ? [...skipped, after] : [...skipped];
        this.searchedTo = done ? null : (page.next ?? '');
        this.refusal = null;
        this.#changed();
      }
    }
  }

  /**
   * Reads the pages of the displayed locks, and in turn a few of the others that need a check. The matches of a search
   * come first, but the list of ended locks needs the rest too.
   * @param {Poll} poll
   */
  async #pollRenewals(poll) {
    const { locks, rows } = this.shown;
    const names = [...this.held.keys()].sort();
    const matching = new Set(locks.map(({ name }) => name));
    const singles = new Set(rows.filter((row) => !isGroup(row)).map(({ name }) => name));
    const displayed = new Set(names.filter((name) => singles.has(name)));
    const due = names.filter((name) => !singles.has(name) && this.held.get(name)?.holders.some(needsCheck));
    const inTurn = [...due.filter((name) => name > this.#checkedTo), ...due];
    const hidden = new Set([...inTurn.filter((name) => matching.has(name)), ...inTurn]);
    /** Reads the page that starts with a name, and returns its last name. @param {string} name */
    const read = async (name) => {
      const search = matching.has(name) ? this.text : ''; // so that scattered matches share a page
      const line = search ? '10' : ''; // a waiter may be what matches
      const page = await poll.list({ prefix: this.prefix, search, line, after: names[names.indexOf(name) - 1] ?? '' });
      for (const semaphore of page.semaphores) {
        this.#renew(semaphore);
        this.#deadlines.record(semaphore);
        displayed.delete(semaphore.name);
        hidden.delete(semaphore.name);
      }
      return page.semaphores.at(-1)?.name ?? name;
    };
    for (const name of displayed) {
      await read(name);
    }
    let pages = 0;
    for (const name of hidden) {
      this.#checkedTo = await read(name);
      if (++pages === mostHiddenPages) {
        return;
      }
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
        holder.checkedAt = renewed.checkedAt;
      }
    }
  }
}

/**
 * Returns a position after all names of the group that a poll has reached, or "" unless it should skip that group.
 * @param {Row[]} rows that the poll has found @param {string} reached
 */
function endOfLargeGroup(rows, reached) {
  const large = rows.filter(isGroup).find((g) => g.locks.length >= mostPolledInGroup && reached.startsWith(g.name));
  const end = large ? large.name + lastCharacter : '';
  return new TextEncoder().encode(end).length <= longestName ? end : '';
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
