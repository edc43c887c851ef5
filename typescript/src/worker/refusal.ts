// The responses to an acquire that do not grant the lock.

import { LockHeldError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Deadlock } from "../types.js";

export const BUSY = "OWNED_BY_SOMEONE_ELSE";
const REFUSALS: unknown[] = [BUSY, "RELEASED_IN_THE_MEAN_TIME", "FORCED_RELEASED"];

export function isRefusal(body: Fields, status: number): boolean {
  return status === 409 && REFUSALS.includes(body.status);
}

/** Returns the error for a refusal with the status BUSY. */
export function heldError(lockName: string, body: Fields): LockHeldError {
  const holder = holderOf(body);
  const deadlock = body.deadlock as Deadlock | undefined;
  const state = body.waitingFor ? "reserved" : "held";
  const owner = holder ? JSON.stringify(body.holder) : "another client";
  let message = `lock ${JSON.stringify(body.name ?? lockName)} is ${state} by ${owner}`;
  if (deadlock) message += `: ${deadlock.message}`;
  return new LockHeldError(message, { lockName, holder, waiting: body.waiting ?? 0, deadlock });
}

function holderOf(body: Fields): Fields | undefined {
  if (!body.holder) return undefined;
  return {
    owner: body.holder,
    token: body.holderToken ?? 0n,
    ttl: body.holderTimeout ?? 0,
    createdAt: body.holderCreatedAt,
    updatedAt: body.holderUpdatedAt,
    expiresAt: body.holderExpiresAt,
  };
}
