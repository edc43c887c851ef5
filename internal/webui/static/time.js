// @ts-check
// Formats times and durations, using the server's clock.

let ahead = 0; // how far the server's clock is ahead of this one, in ms

/**
 * Reads the server's time from a Date header. That has whole seconds, so smaller differences are ignored.
 * @param {string | null} date
 */
export function setClock(date) {
  const difference = date ? Date.parse(date) - Date.now() : 0;
  ahead = Math.abs(difference) > 2000 ? difference : 0;
}

export const now = () => Date.now() + ahead;

/** @param {string} from a time @param {string | number} [to] */
export const between = (from, to = now()) => Math.max(0, (typeof to === 'string' ? Date.parse(to) : to) - Date.parse(from));

const units = /** @type {const} */ ([['d', 86400], ['h', 3600], ['min', 60], ['s', 1]]);

/**
 * Formats a duration in its one or two largest units.
 * @param {number} ms
 */
export function duration(ms) {
  const seconds = Math.floor(ms / 1000);
  const largest = units.findIndex(([, size]) => seconds >= size);
  if (largest < 0) {
    return '0 s';
  }
  const [unit, size] = units[largest];
  const text = `${Math.floor(seconds / size)} ${unit}`;
  const next = units[largest + 1];
  const rest = next ? Math.floor((seconds % size) / next[1]) : 0;
  return next && rest > 0 ? `${text} ${rest} ${next[0]}` : text;
}

/** @type {Record<string, number>} */
const goUnits = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };

/** Converts a duration from the API, such as "1m30s", to ms. @param {string} text */
export const parseDuration = (text) => [...text.matchAll(/([\d.]+)([^\d.]+)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * (goUnits[unit] ?? 0), 0);

const sameDay = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium' });
const anyDay = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/** The time of day, with the date unless it is today. @param {string | number} time */
export function clock(time) {
  const date = new Date(time);
  return (date.toDateString() === new Date().toDateString() ? sameDay : anyDay).format(date);
}
