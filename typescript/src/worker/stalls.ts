// Reports a lock that keeps another call of the same client waiting for long. The client renews a lock that the program
// has forgotten to release, so nothing else would show the cause.

import { monotonic } from "../clock.js";
import { fit } from "../parts.js";
import type { Part } from "../types.js";
import { STALL_CHECK_INTERVAL, STALL_WARNING_INTERVAL } from "./timeouts.js";

/** A wait is reported once it has been behind a holder for this many of the holder's TTLs. */
const STALL_TTLS = 3;

interface Waiter {
  readonly parts: Part[];
  readonly since: number;
}

export interface Holder extends Waiter {
  readonly owner: string;
  readonly token: bigint;
  readonly ttl: number;
  reported?: boolean;
}

/** The request of a waiter or holder for one name. */
interface Claim<T> {
  readonly part: Part;
  readonly by: T;
}

/** The waiters and holders of one session. They are compared periodically, so that no acquire needs a timer. */
export class Stalls {
  readonly #warn: (text: string) => void;
  /** Oldest first. */
  readonly #waiters = new Set<Waiter>();
  readonly #holders = new Set<Holder>();
  #timer: NodeJS.Timeout | undefined;
  #quietUntil = 0;

  constructor(warn: (text: string) => void) {
    this.#warn = warn;
  }

  /** Counts a call as a waiter for `parts` until it ends. */
  async during<T>(parts: Part[], call: Promise<T>): Promise<T> {
    const waiter = { parts, since: monotonic() };
    this.#waiters.add(waiter);
    try {
      return await call;
    } finally {
      this.#waiters.delete(waiter);
    }
  }

  addHolder(parts: Part[], owner: string, token: bigint, ttl: number): Holder {
    const holder = { parts, since: monotonic(), owner, token, ttl };
    this.#holders.add(holder);
    this.#schedule();
    return holder;
  }

  removeHolder(holder: Holder): void {
    this.#holders.delete(holder);
  }

  #schedule(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      if (this.#holders.size === 0) return;
      if (this.#waiters.size > 0 && monotonic() >= this.#quietUntil) this.#check();
      this.#schedule();
    }, STALL_CHECK_INTERVAL).unref();
  }

  #check(): void {
    const now = monotonic();
    const held = byName(this.#holders);
    for (const [name, [oldest]] of byName(this.#waiters)) {
      const claims = held.get(name) ?? [];
      const heldParts = claims.map(({ part }) => part);
      if (fit([oldest.part, ...heldParts])) continue;
      const stalledFor = (holder: Holder) => now - Math.max(holder.since, oldest.by.since);
      const holders = claims.map(({ by }) => by);
      const holder = holders.find((each) => !each.reported && stalledFor(each) >= STALL_TTLS * each.ttl);
      if (!holder) continue;
      holder.reported = true;
      this.#quietUntil = now + STALL_WARNING_INTERVAL;
      this.#warn(describe(name, holder, stalledFor(holder)));
      return;
    }
  }
}

function byName<T extends Waiter>(requests: Set<T>): Map<string, [Claim<T>, ...Claim<T>[]]> {
  const groups = new Map<string, [Claim<T>, ...Claim<T>[]]>();
  for (const by of requests) {
    for (const part of by.parts) {
      const group = groups.get(part.name);
      if (group) group.push({ part, by });
      else groups.set(part.name, [{ part, by }]);
    }
  }
  return groups;
}

function describe(name: string, { owner, token }: Holder, time: number): string {
  return (
    `a call has waited ${Math.round(time / 100) / 10} s for lock ${JSON.stringify(name)}, which the same client holds ` +
    `and keeps renewing (owner ${JSON.stringify(owner)}, token ${token}): check that the holder's work ends and ` +
    "releases the lock, and set atMost and wait to limit both"
  );
}
