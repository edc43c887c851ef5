// @ts-check
// Folds many names with a common prefix into one row.

/** @import { Semaphore } from './api.js' */

/** @typedef {{name: string, locks: Semaphore[]}} Group its name is the prefix */
/** @typedef {Semaphore | Group} Row */
/** @typedef {{lock: Semaphore, prefixes: string[]}} Entry */

const minNames = 10; // of a group
const minNamesBesideGroup = 4; // of a group that shares a shorter prefix with another
const minRowsAroundGroup = 30; // of a prefix that contains a group, so that "prod/" does not hide everything
const rememberFor = 60_000;
const maxRemembered = 1000; // free names

/** @param {Row} row @returns {row is Group} */
export const isGroup = (row) => 'locks' in row;

/** @param {Semaphore} s */
export const isFree = (s) => s.holding === 0 && s.waiting === 0 && !s.reserved;

/**
 * Returns a row for each group and each other lock. The result depends only on the set of names.
 * @param {Semaphore[]} locks @param {string} base the prefix filter. Only longer prefixes are folded.
 */
export function fold(locks, base) {
  return foldBelow(locks.map((lock) => ({ lock, prefixes: prefixesOf(lock.name, base) })), 0);
}

/**
 * Returns the prefixes of a name that can be folded, shortest first. "-", "_" and "." end a prefix only in a name
 * without "/" and ":", because they would split dates, addresses and regional shards.
 * @param {string} name @param {string} base
 */
function prefixesOf(name, base) {
  const rest = name.slice(base.length);
  const separators = /[/:]/.test(rest) ? /[/:]/g : /[-_.]/g;
  return [...rest.matchAll(separators)].map(({ index }) => name.slice(0, base.length + index + 1));
}

/**
 * Groups entries by their prefix at a depth. Map.groupBy would exclude browsers that the other views support.
 * @param {Entry[]} entries @param {number} depth @returns {Map<string, Entry[]>}
 */
function groupByPrefix(entries, depth) {
  /** @type {Map<string, Entry[]>} */
  const groups = new Map();
  for (const entry of entries) {
    const prefix = entry.prefixes[depth] ?? '';
    const group = groups.get(prefix) ?? [];
    group.push(entry);
    groups.set(prefix, group);
  }
  return groups;
}

/**
 * Folds the longest prefixes that have too many rows.
 * @param {Entry[]} entries whose first depth prefixes are equal @param {number} depth @returns {Row[]}
 */
function foldBelow(entries, depth) {
  const branches = [...groupByPrefix(entries, depth)].map(([prefix, below]) => {
    const locks = below.map(({ lock }) => lock);
    const mayContainGroup = prefix !== '' && locks.length >= minNames;
    /** @type {Row[]} */
    const rows = mayContainGroup ? foldBelow(below, depth + 1) : locks;
    return { prefix, locks, rows };
  });
  const besideGroup = depth > 0 && branches.some(({ prefix, locks }) => prefix !== '' && locks.length >= minNames);
  const minSingleRows = besideGroup ? minNamesBesideGroup : minNames;
  return branches.flatMap(({ prefix, locks, rows }) => {
    const minRows = rows.some(isGroup) ? minRowsAroundGroup : minSingleRows;
    return prefix !== '' && rows.length >= minRows ? [{ name: prefix, locks }] : rows;
  });
}

/** Folds the names of the last minute with the current ones, so that rows stay in place while locks come and go. */
export class StableRows {
  /** @type {Map<string, {seenAt: number, freed: boolean, recurs: boolean}>} */
  #names = new Map();
  #base;

  /** @param {string} base the prefix filter */
  constructor(base) {
    this.#base = base;
  }

  /**
   * Returns the rows in no particular order. They include empty groups, and free names that are taken repeatedly.
   * @param {Semaphore[]} locks @param {boolean} complete whether a name that is missing from locks is known to be free
   * @returns {Row[]}
   */
  update(locks, complete) {
    const missing = this.#remember(locks, complete).map((name) => ({ name, holders: [], holding: 0, waiting: 0 }));
    return fold([...locks, ...missing], this.#base)
      .map((row) => (isGroup(row) ? { name: row.name, locks: row.locks.filter((s) => !isFree(s)) } : row))
      .filter((row) => {
        if (isGroup(row)) {
          return complete || row.locks.length > 0;
        }
        return !isFree(row) || (complete && this.#names.get(row.name)?.recurs);
      });
  }

  /** Returns the recent names that are missing from locks. @param {Semaphore[]} locks @param {boolean} complete */
  #remember(locks, complete) {
    const at = performance.now();
    const current = new Set(locks.map(({ name }) => name));
    for (const name of current) {
      const freed = this.#names.get(name)?.freed ?? false;
      this.#names.set(name, { seenAt: at, freed, recurs: freed });
    }
    const missing = [];
    for (const [name, known] of this.#names) {
      if (current.has(name)) {
        continue;
      }
      if (at - known.seenAt > rememberFor || this.#names.size > current.size + maxRemembered) {
        this.#names.delete(name);
      } else {
        known.freed ||= complete;
        missing.push(name);
      }
    }
    return missing;
  }
}
