// The names of a request, and which requests can hold a name together.

import type { AcquireFields } from "./protocol.js";
import type { Part } from "./types.js";

export function partsOf(fields: AcquireFields): Part[] {
  if (!fields.also) return [fields];
  return [fields, ...fields.also];
}

/** Reports whether the parts can hold one name together. The smallest permit limit applies. */
export function fit(parts: Part[]): boolean {
  const total = parts.reduce((sum, { weight = 1 }) => sum + weight, 0);
  return parts.every(({ shared, permits = 1 }) => shared || total <= permits);
}

/** Reports whether a part keeps every other holder out. */
export function isExclusive({ shared, permits = 1, weight = 1 }: Part): boolean {
  return !shared && permits <= weight;
}
