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

/**
 * Returns how long a lock has been held, in ms. The time between its expiry and its reclamation does not count.
 * @param {import('./api.js').Holder} holder
 */
export const heldFor = ({ createdAt, expired, expiresAt }, at = now()) => between(createdAt, expired && expiresAt ? expiresAt : at);

const units = /** @type {const} */ ([['d', 86400], ['h', 3600], ['min', 60], ['s', 1]]);

/**
 * Formats a duration in its one or two largest units. Like "semanode list", it rounds down.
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

/**
 * Formats a duration as "semanode history" rounds it: to three digits, but to no more than a second.
 * @param {number} ms
 */
export function preciseDuration(ms) {
  const exact = Math.round(ms * 1000); // in µs
  let step = 1;
  while (step < 1e6 && exact >= 1000 * step) {
    step *= 10;
  }
  const rounded = Math.round(exact / step) * step;
  if (rounded === 0) {
    return '0 s';
  }
  if (rounded < 1e6) {
    return rounded < 1000 ? `${rounded} µs` : `${rounded / 1000} ms`;
  }
  const parts = [];
  let rest = rounded;
  for (const [unit, seconds] of units) {
    const size = seconds * 1e6;
    const count = unit === 's' ? rest / size : Math.floor(rest / size);
    rest %= size;
    if (count > 0) {
      parts.push(`${count} ${unit}`);
    }
  }
  return parts.join(' ');
}

/** @type {Record<string, number>} */
const goUnits = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1, µs: 0.001, us: 0.001 };

/** Converts a duration from the API, such as "1m30s", to ms. @param {string} text */
export const parseDuration = (text) => [...text.matchAll(/([\d.]+)([^\d.]+)/g)].reduce((sum, [, n, unit]) => sum + Number(n) * (goUnits[unit] ?? 0), 0);

/**
 * Returns when a lease ends at the latest. A renewal just before the cutoff gives a full TTL.
 * @param {import('./api.js').Holder} holder @param {string} expiresAt
 */
export function lastLeaseEnd({ cutoff, timeout }, expiresAt) {
  const current = Date.parse(expiresAt);
  return !cutoff || cutoff.renewableFor === '0s' ? current : Math.max(current, Date.parse(cutoff.at) + parseDuration(timeout));
}

/** @param {number} n */
const pad = (n) => String(n).padStart(2, '0');

/** Returns the browser's offset from UTC at a time, such as "+01:00". @param {number} time */
function offset(time) {
  const minutes = -new Date(time).getTimezoneOffset();
  return `${minutes < 0 ? '-' : '+'}${pad(Math.floor(Math.abs(minutes) / 60))}:${pad(Math.abs(minutes) % 60)}`;
}

export const zoneName = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Names the browser's time zone, in which all times are displayed. */
export const zone = (time = now()) => (zoneName === 'UTC' ? zoneName : `${zoneName} (UTC${offset(time)})`);

/** Formats a time as "2006-01-02 15:04:05" in the browser's time zone. @param {string | number} time */
export function timestamp(time) {
  const date = new Date(time);
  const shifted = new Date(date.getTime() - date.getTimezoneOffset() * 60_000);
  return shifted.toISOString().slice(0, 19).replace('T', ' ');
}
