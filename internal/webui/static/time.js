// @ts-check
// Parses and formats times and durations, using the server's clock.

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

/** Like duration, but also resolves fractions of a second. @param {number} ms */
export function preciseDuration(ms) {
  if (ms === 0 || ms >= 10_000) {
    return duration(ms);
  }
  return ms < 1 ? '<1 ms' : ms < 1000 ? `${Math.floor(ms)} ms` : `${Math.floor(ms / 100) / 10} s`;
}

/** @type {Record<string, number>} */
const goUnits = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1, µs: 0.001, us: 0.001 };

/** Converts a duration from the API, such as "1m30s", to ms. @param {string} text */
export const parseDuration = (text) => [...text.matchAll(/([\d.]+)([^\d.]+)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * (goUnits[unit] ?? 0), 0);

const sameDay = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium' });
const anyDay = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });

/** The time of day, with the date unless it is today. @param {string | number} time */
export function clock(time) {
  const date = new Date(time);
  return (date.toDateString() === new Date().toDateString() ? sameDay : anyDay).format(date);
}

/** @param {number} n */
const pad = (n) => String(n).padStart(2, '0');

/** Returns the browser's offset from UTC at a time, such as "+01:00". @param {number} time */
function offset(time) {
  const minutes = -new Date(time).getTimezoneOffset();
  return `${minutes < 0 ? '-' : '+'}${pad(Math.floor(Math.abs(minutes) / 60))}:${pad(Math.abs(minutes) % 60)}`;
}

/** Names the browser's time zone, in which all times are displayed. */
export function zone() {
  const name = sameDay.resolvedOptions().timeZone;
  return name === 'UTC' ? name : `${name} (UTC${offset(now())})`;
}

/** Formats a time as "2006-01-02 15:04:05" in the browser's time zone. @param {number} time */
export const timestamp = (time) => new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace('T', ' ');

const relative = /^((?:\d+(?:\.\d+)?[dhms])+)(?: ago)?$/;
const absolute = /^(\d{4}-\d\d-\d\d|today|yesterday)?[ t]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?))? ?(z|utc|[+-]\d\d:\d\d)?$/;

/**
 * Parses "2h", "02:14", "yesterday 02:14" or "2006-01-02 02:14:05". "UTC" or an offset may follow the time. A time
 * without a date is its latest occurrence. It returns NaN for any other text.
 * @param {string} text
 */
export function parseTime(text) {
  const input = text.trim().toLowerCase();
  const ago = relative.exec(input);
  if (ago) {
    return new Date(now() - parseDuration(ago[1])).getTime(); // NaN if out of range
  }
  const [, day, hour, rest, suffix] = absolute.exec(input) ?? [];
  if (!day && !hour) {
    return Number.NaN;
  }
  const givenZone = suffix === 'z' || suffix === 'utc' ? '+00:00' : (suffix ?? '');
  /** @param {string} date */
  const on = (date) => Date.parse(`${date}T${(hour ?? '0').padStart(2, '0')}${rest ?? ':00'}${givenZone}`);
  /** Returns the date some days from today. @param {number} days */
  const dateIn = (days) => new Date(Date.parse(timestamp(now()).slice(0, 10)) + days * goUnits.d).toISOString().slice(0, 10);
  if (!day) { // another zone may have another date
    return [1, 0, -1, -2].map((days) => on(dateIn(days))).find((time) => time <= now()) ?? Number.NaN;
  }
  const date = day === 'today' ? dateIn(0) : day === 'yesterday' ? dateIn(-1) : day;
  return new Date(date).getUTCDate() === Number(date.slice(8)) ? on(date) : Number.NaN; // Date accepts February 30
}

/** Rewrites a valid time so that it means the same on any day and in any zone. "2h" stays relative. @param {string} text */
export function shareableTime(text) {
  const time = parseTime(text);
  if (Number.isNaN(time) || relative.test(text.trim().toLowerCase())) {
    return text.trim();
  }
  const fraction = time % 1000 > 0 ? `.${String(time % 1000).padStart(3, '0')}` : '';
  return timestamp(time) + fraction + offset(time);
}
