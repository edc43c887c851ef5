// Checks the types of arguments and converts them to request fields. The cluster checks their ranges.

import { checkCoarseTTL } from "./coarse-ttl.js";
import { InvalidRequestError } from "./errors.js";
import type { AcquireFields, AcquireRequest } from "./protocol.js";
import type { CampaignOptions, LockOptions, Part } from "./types.js";

export const DEFAULT_TTL = 30_000;
const PART_OPTIONS = ["name", "permits", "weight", "shared"];
const LOCK_OPTIONS = [
  "owner",
  "ttl",
  "wait",
  "signal",
  "permits",
  "weight",
  "shared",
  "atLeast",
  "atMost",
  "also",
  "windDown",
  "rejectNested",
];
const CAMPAIGN_OPTIONS = ["owner", "ttl", "windDown", "atLeast", "atMost", "also"];

export function invalid(argument: string, expected: string, value: unknown): InvalidRequestError {
  // Other values may be secret or long, so the message names only their type.
  const printable = typeof value === "number" || value === null;
  const actual = printable ? value : typeof value;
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

export function waitLimit(value: number): number {
  if (value !== Number.POSITIVE_INFINITY) duration("wait", value);
  return value;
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
  if (value === undefined) return undefined;
  // Nodes would treat 0 as the default, 1.
  if (Number.isInteger(value) && value > 0) return value;
  throw invalid(argument, "an integer of 1 or more", value);
}

function checkFlag(argument: string, value: boolean | undefined): void {
  if (value !== undefined && typeof value !== "boolean") throw invalid(argument, "a boolean", value);
}

function part(name: string, { permits, weight, shared }: LockOptions): Part {
  checkFlag("shared", shared);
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
  defaultOwner: string,
  defaultWait: number,
): AcquireRequest {
  checkOptions(options, LOCK_OPTIONS);
  const fields = acquireFields(name, options, defaultOwner);
  const { wait = defaultWait, ttl = DEFAULT_TTL, atLeast = 0, windDown = 0 } = options;
  checkWindDown(windDown, ttl);
  checkCoarseTTL(ttl, windDown);
  return { fields, ttl: ttl - windDown, wait: waitLimit(wait), lifetime: Math.max(ttl, atLeast), under: "" };
}

function acquireFields(name: string, options: LockOptions, defaultOwner: string): AcquireFields {
  const { owner = defaultOwner, ttl = DEFAULT_TTL, atLeast = 0, atMost, also = [] } = options;
  // Nodes would treat 0 as the default TTL, or as no maximum.
  if (ttl === 0) throw invalid("ttl", "more than 0", 0);
  if (atMost === 0) throw invalid("atMost", "more than 0", 0);
  if (!Array.isArray(also)) throw invalid("also", "an array", also);
  checkFlag("rejectNested", options.rejectNested);
  const fields = part(name, options) as AcquireFields;
  fields.owner = text("owner", owner);
  fields.timeout = duration("ttl", ttl);
  if (atLeast !== 0) fields.atLeast = duration("atLeast", atLeast);
  if (atMost !== undefined) fields.atMost = duration("atMost", atMost);
  if (also.length > 0) fields.also = also.map(furtherPart);
  return fields;
}

function checkWindDown(windDown: number, ttl: number): void {
  const valid = typeof windDown === "number" && windDown >= 0 && windDown <= ttl / 2;
  if (!valid) throw invalid("windDown", "between 0 and half the TTL", windDown);
}

/** Checks the arguments of an election at once, because its acquires run in the background. */
export function checkCampaign(name: string, options: CampaignOptions): void {
  checkOptions(options, CAMPAIGN_OPTIONS);
  acquireRequest(name, options, "", 0);
}

/** Rejects an observable, as of RxJS, whose work starts only when a subscriber arrives after the release. */
export function checkResult(result: unknown): void {
  const key = (Symbol as { observable?: symbol }).observable ?? "@@observable";
  if (result instanceof Object && key in result) {
    throw new InvalidRequestError(
      "an observable would run after withLock has released the lock: await it in the function, as with lastValueFrom",
    );
  }
}

export function checkWork(method: string, work: unknown, extra: unknown, leading = "a name"): void {
  const followedByArgument = Boolean(extra) && work !== extra;
  if (typeof work !== "function" || followedByArgument) {
    throw new InvalidRequestError(`${method} takes ${leading}, optional options and a function, in this order`);
  }
  const kind = (work as { [Symbol.toStringTag]?: string })[Symbol.toStringTag];
  if (kind?.endsWith("GeneratorFunction")) {
    throw new InvalidRequestError(`a generator would run after ${method} has released the lock: call lock() inside it`);
  }
}
