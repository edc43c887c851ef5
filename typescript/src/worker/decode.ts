// Converts the JSON of the HTTP API to the names and types of the client's API.

import type { Fields } from "../protocol.js";

const UNITS: Record<string, number> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1, us: 1e-3, µs: 1e-3, ns: 1e-6 };

/** Converts a duration such as "1h1m0.5s" to milliseconds. */
function toDuration(text: string): number {
  let total = 0;
  for (const [, number, unit = ""] of text.matchAll(/([\d.]+)(h|ms|m|s|us|µs|ns)/g)) {
    total += Number(number) * (UNITS[unit] ?? 0);
  }
  return total;
}

function toDate(text: string): Date {
  return new Date(text);
}

function fieldsOf(convert: (text: string) => unknown, keys: string) {
  return keys.split(" ").map((key) => [key, convert] as const);
}

/** The string fields that have another type in the client's API. */
const CONVERSIONS = new Map([
  ...fieldsOf(BigInt, "token holderToken firstToken lastToken"),
  ...fieldsOf(toDuration, "timeout holderTimeout atLeast atMost renewableFor expiresIn waited held duration"),
  ...fieldsOf(toDate, "expiresAt createdAt updatedAt grantedAt since at from to"),
  ...fieldsOf(toDate, "holderExpiresAt holderCreatedAt holderUpdatedAt blockedUntil"),
]);

function nameOf(key: string, object: object): string {
  if (key === "timeout") return "ttl";
  // Only a grant has a token next to its status.
  if (key === "holderToken" && !("status" in object)) return "token";
  return key;
}

function decode(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(decode);
  if (typeof value !== "object" || value === null) return value;
  const result: Fields = {};
  for (const [key, field] of Object.entries(value)) {
    if (key === "__proto__") continue;
    const convert = typeof field === "string" ? CONVERSIONS.get(key) : undefined;
    result[nameOf(key, value)] = convert ? convert(field) : decode(field);
  }
  return result;
}

/** Returns undefined if the text is not JSON, or if a field cannot be converted. */
export function parse(text: string): Fields | undefined {
  try {
    return Object(decode(JSON.parse(text)));
  } catch {
    return undefined;
  }
}
