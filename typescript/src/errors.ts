import { hideAccessTokens } from "./access-token.js";
import type { CutoffReason, Deadlock, Holder } from "./types.js";

/** The base class of all errors of this package. */
export class SemaError extends Error {
  /** The lock that the error concerns, if any. */
  declare readonly lockName?: string;

  constructor(message: string, details: object = {}) {
    super(hideAccessTokens(String(message ?? "")));
    Object.assign(this, details);
    if (typeof this.lockName === "string") this.lockName = hideAccessTokens(this.lockName);
  }

  /** Returns the error for `JSON.stringify`, with tokens as strings. */
  toJSON(): Record<string, unknown> {
    const fields = Object.assign({ name: this.name, message: this.message }, this);
    const json = JSON.stringify(fields, (_, value) => (typeof value === "bigint" ? String(value) : value));
    return JSON.parse(json);
  }

  /** Also matches the errors of another copy of the package, as when a program loads it as ESM and as CommonJS. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: this is the subclass on the right of instanceof
    const prototype = this.prototype;
    const key = brand(prototype.name);
    if (Object.hasOwn(prototype, key)) return key in Object(value);
    return Object.prototype.isPrototypeOf.call(prototype, value as object);
  }
}

/** The lock was busy for the whole wait. If an operator has throttled or paused it, the message names the limit. */
export class LockHeldError extends SemaError {
  /** The current holder. It is absent if the caller lacks the permission to read it. */
  declare readonly holder?: Holder;
  /** The number of waiters in the cluster's queue. */
  declare readonly waiting: number;
  /** The suspected deadlock that the request was part of when its wait ended. */
  declare readonly deadlock?: Deadlock;
}

/** The lock was lost, or may have been lost, before the work finished. Another client may hold it now. */
export class LockLostError extends SemaError {}

/** The lock was revoked or has reached its maximum hold time. Stop the work, and then release the lock. */
export class LockRevokedError extends LockLostError {
  declare readonly reason: CutoffReason;
}

/** The database has seen a higher token than that of the lock. Roll back the transaction. */
export class StaleTokenError extends LockLostError {
  /** The token of the lock. */
  declare readonly token: bigint;
  /** The higher token in the database. */
  declare readonly storedToken: bigint;
}

/** A MySQL or MariaDB transaction would read data from before the last fenced commit. Roll it back, and retry. */
export class OldSnapshotError extends SemaError {}

/** The lock is not held under the given token. */
export class NotHeldError extends SemaError {}

/** No node completed the request in time. The request had no effect. */
export class UnavailableError extends SemaError {}

/** No response arrived in time, so the request may or may not have taken effect. */
export class OutcomeUnknownError extends SemaError {}

/** An argument or setting is invalid. */
export class InvalidRequestError extends SemaError {}

/** The cluster requires a valid client certificate or access token. */
export class UnauthenticatedError extends SemaError {}

/** The caller lacks a permission. */
export class DeniedError extends SemaError {}

/** The request exceeds a limit of the caller or of the cluster. */
export class LimitReachedError extends SemaError {
  /** How long to wait before a retry, in milliseconds, if that is known. */
  declare readonly retryAfter?: number;
}

/** A node runs a version that does not support the request yet. */
export class UpgradingError extends SemaError {}

/** The client was closed before the call completed. */
export class ClientClosedError extends SemaError {}

// The keys name the errors, because minifiers rename classes.
const classes = {
  SemaError,
  LockHeldError,
  LockLostError,
  LockRevokedError,
  StaleTokenError,
  OldSnapshotError,
  NotHeldError,
  UnavailableError,
  OutcomeUnknownError,
  InvalidRequestError,
  UnauthenticatedError,
  DeniedError,
  LimitReachedError,
  UpgradingError,
  ClientClosedError,
};

function brand(name: string): symbol {
  return Symbol.for(`semanode.${name}`);
}

for (const [name, { prototype }] of Object.entries(classes)) {
  Object.defineProperty(prototype, "name", { value: name, writable: true, configurable: true });
  Object.defineProperty(prototype, brand(name), { value: true });
}

/** An error on its way between threads. Structured cloning would drop its class and its fields. */
export interface PackedError {
  name: string;
  message: string;
  details: object;
}

export function packError(error: unknown): PackedError {
  if (error instanceof SemaError) return { name: error.name, message: error.message, details: { ...error } };
  return { name: "SemaError", message: `internal error: ${error}`, details: { cause: error } };
}

export function unpackError({ name, message, details }: PackedError): SemaError {
  const ErrorClass = classes[name as keyof typeof classes];
  return new ErrorClass(message, details);
}

export function messageOf(error: unknown): string {
  return String((error as Error | undefined)?.message ?? error);
}
