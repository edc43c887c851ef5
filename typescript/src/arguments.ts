// Checks the types of arguments and converts them to request fields. The cluster checks their ranges.

import { InvalidRequestError } from "./errors.js";
import type { AcquireRequest } from "./protocol.js";
import type { LockOptions, Part } from "./types.js";

const DEFAULT_TTL = 30_000;
const PART_OPTIONS = ["name", "permits", "weight", "shared"];
const LOCK_OPTIONS = ["owner", "ttl", "wait", "signal", "permits", "weight", "shared", "atLeast", "atMost", "also"];

function invalid(argument: string, expected: string, value: unknown): InvalidRequestError {
  const actual = typeof value === "number" || value === null ? value : typeof value;
  return new InvalidRequestError(`${argument} must be ${expected}, not ${actual}`);
}

/** Rejects unknown options, because a misspelled one would silently weaken a lock. */
export function checkOptions(options: object, known: readonly string[]): void {
  if (typeof options !== "object" || options === null) throw invalid("the options", "an object", options);
  const unknown = Object.keys(options).find((key) => !known.includes(key));
  if (unknown) throw new InvalidRequestError(`unknown option "${unknown}": use ${known.join(", ")}`);
  const { signal } = options as LockOptions;
  if (signal !== undefined && typeof signal?.addEventListener !== "function") {
    throw invalid("signal", "an AbortSignal", signal);
  }
}

export function text(argument: string, value: string): string {
  if (typeof value !== "string") throw invalid(argument, "a string", value);
  if (/\p{Surrogate}/u.test(value)) throw new InvalidRequestError(`${argument} is not valid Unicode`);
  return value;
}

export function duration(argument: string, value: number): string {
  if (!Number.isFinite(value) || value < 0) throw invalid(argument, "a number of milliseconds", value);
  return `${Math.ceil(value)}ms`;
}

export function fencingToken(value: bigint): string {
  if (typeof value !== "bigint") throw invalid("token", "a bigint", value);
  return String(value);
}

export function time(argument: string, value: Date | undefined): string | undefined {
  if (value === undefined) return undefined;
  if (!Number.isFinite(value?.getTime?.())) throw invalid(argument, "a valid Date", value);
  return value.toISOString();
}

function count(argument: string, value: number | undefined): number | undefined {
  // Nodes would treat 0 as the default, 1.
  if (value === undefined || (Number.isInteger(value) && value > 0)) return value;
  throw invalid(argument, "an integer of 1 or more", value);
}

function part(name: string, { permits, weight, shared }: LockOptions): Part {
  if (shared !== undefined && typeof shared !== "boolean") throw invalid("shared", "a boolean", shared);
  return { name: text("name", name), permits: count("permits", permits), weight: count("weight", weight), shared };
}

function furtherPart(item: Part | string): Part {
  if (typeof item === "string") return part(item, {});
  checkOptions(item, PART_OPTIONS);
  return part(item.name, item);
}

export function acquireRequest(
  name: string,
  options: LockOptions,
  defaults: { owner: string; wait: number; under: string },
): AcquireRequest {
  checkOptions(options, LOCK_OPTIONS);
  const { owner = defaults.owner, wait = defaults.wait, ttl = DEFAULT_TTL, atLeast = 0, atMost, also = [] } = options;
  if (wait !== Number.POSITIVE_INFINITY) duration("wait", wait);
  // Nodes would treat 0 as the default TTL, or as no maximum.
  if (ttl === 0 || atMost === 0) throw invalid(ttl ? "atMost" : "ttl", "more than 0", 0);
  if (!Array.isArray(also)) throw invalid("also", "an array", also);
  const fields = {
    ...part(name, options),
    owner: text("owner", owner),
    timeout: duration("ttl", ttl),
    atLeast: atLeast === 0 ? undefined : duration("atLeast", atLeast),
    atMost: atMost === undefined ? undefined : duration("atMost", atMost),
    also: also.length > 0 ? also.map(furtherPart) : undefined,
  };
  return { fields, ttl, wait, lifetime: Math.max(ttl, atLeast), under: defaults.under };
}
