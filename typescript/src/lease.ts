import { COARSE_RESOLUTION, leaseTime } from "./clock.js";
import { LockLostError, LockRevokedError } from "./errors.js";
import type { CutoffReason } from "./types.js";

/** Why a holder must stop its work. */
export type Loss = CutoffReason | "lapsed" | "gone" | "replaced";

// The cells of the shared memory. Times are values of leaseTime.
const DEADLINE = 0; // negated once the lease has ended
const MAXIMUM = 1; // the end of the maximum hold time, or 0
const REVOKED = 2; // when the revocation was reported, or 0
const GONE = 3; // ENDED or REPLACED if the cluster no longer has the lock, or 0

const ENDED = 1n;
const REPLACED = 2n;

const CELLS = 4;
const LEASE_SIZE = CELLS * BigInt64Array.BYTES_PER_ELEMENT;
/** Shared memory is expensive to create and to send, so leases share slabs. One live lease retains its whole slab. */
const SLAB_SIZE = 64 * LEASE_SIZE;

// Cells are never reused, so an old lock object cannot see the lease of a later lock.
let slab = new SharedArrayBuffer(0);
let slabUsed = 0;

/** Replaces a maximum that one thread has seen pass, because the other thread's clock may be slightly behind. */
const LONG_AGO = 1n;

/**
 * Returns how long a holder may rely on a lock. A tenth of the TTL covers the strongest slewing by NTP, and the rest of
 * the margin covers clock drift and the resolution of the clock.
 */
export function leaseDuration(ttl: number): number {
  return ttl - ttl / 10 - (ttl / 100 + 20) - COARSE_RESOLUTION;
}

/**
 * The time until which a holder may rely on its lock. It is in shared memory, so the holder's thread sees renewals
 * without running its event loop. Once either thread has seen the lease end, no renewal revives it.
 */
export class Lease {
  readonly cells: BigInt64Array;

  constructor(cells: BigInt64Array) {
    this.cells = cells;
  }

  static at(memory: SharedArrayBuffer, offset: number): Lease {
    return new Lease(new BigInt64Array(memory, offset, CELLS));
  }

  static until(deadline: number): Lease {
    if (slabUsed === slab.byteLength) {
      slab = new SharedArrayBuffer(SLAB_SIZE);
      slabUsed = 0;
    }
    const lease = Lease.at(slab, slabUsed);
    slabUsed += LEASE_SIZE;
    lease.cells[DEADLINE] = toCell(deadline);
    return lease;
  }

  get deadline(): number {
    return Math.abs(this.#load(DEADLINE));
  }

  get maximum(): number {
    const maximum = this.#load(MAXIMUM);
    return maximum === 0 ? Number.POSITIVE_INFINITY : maximum;
  }

  /** Whether the cluster no longer has the lock. A release could then only free another grant with the same token. */
  get gone(): boolean {
    return Atomics.load(this.cells, GONE) !== 0n;
  }

  /** Whether the token belongs to another grant now. */
  get replaced(): boolean {
    return Atomics.load(this.cells, GONE) === REPLACED;
  }

  /** Reports whether the lease has ended. A cutoff alone does not end it. */
  ended(now: number): boolean {
    for (;;) {
      const deadline = Atomics.load(this.cells, DEADLINE);
      if (deadline < 0n) return true;
      if (now < deadline) return false;
      // The exchange fails if the worker thread has just extended the lease, so the next round reads the result.
      Atomics.compareExchange(this.cells, DEADLINE, deadline, -deadline);
    }
  }

  /** Returns the first reason why the holder must stop, if there is one. */
  loss(now = leaseTime()): Loss | undefined {
    const ended = this.ended(now);
    const revokedAt = this.#load(REVOKED);
    const revoked = revokedAt !== 0;
    // The maximum is the reason only if it has passed before a lapse or a revocation.
    let reliedUntil = Math.min(now, this.deadline);
    if (revoked) reliedUntil = Math.min(reliedUntil, revokedAt);
    if (this.maximum <= reliedUntil) {
      Atomics.store(this.cells, MAXIMUM, LONG_AGO);
      return "maximum";
    }
    if (revoked) return "revoked";
    if (!ended) return undefined;
    if (this.replaced) return "replaced";
    return this.gone ? "gone" : "lapsed";
  }

  // Only the worker thread calls the remaining methods.

  extend(deadline: number): void {
    const old = Atomics.load(this.cells, DEADLINE);
    if (deadline <= old) return;
    if (this.ended(leaseTime())) return;
    // The exchange fails if the holder's thread has seen the lease end since `old` was read.
    Atomics.compareExchange(this.cells, DEADLINE, old, toCell(deadline));
  }

  /** Records a cutoff from a response that has just arrived. An unknown reason counts as a revocation. */
  cutOff(reason: CutoffReason, renewableFor: number): void {
    const now = leaseTime();
    if (this.loss(now)) return;
    if (reason !== "maximum") {
      Atomics.store(this.cells, REVOKED, toCell(now));
    } else if (renewableFor === 0) {
      Atomics.store(this.cells, MAXIMUM, LONG_AGO);
    } else {
      const maximum = Math.min(this.maximum, now + renewableFor);
      Atomics.store(this.cells, MAXIMUM, toCell(maximum));
    }
  }

  /** Records that the cluster has ended the lock. */
  end(): void {
    // GONE is written first, so that a thread that sees the lease end also sees why.
    Atomics.compareExchange(this.cells, GONE, 0n, ENDED);
    const endedAt = Math.min(this.deadline, leaseTime());
    Atomics.store(this.cells, DEADLINE, -toCell(endedAt));
  }

  /** Records that the token belongs to another grant. */
  endAsReplaced(): void {
    Atomics.store(this.cells, GONE, REPLACED);
    this.end();
  }

  #load(cell: number): number {
    return Number(Atomics.load(this.cells, cell));
  }
}

function toCell(time: number): bigint {
  return BigInt(Math.max(1, Math.floor(time)));
}

const descriptions: Record<Loss, string> = {
  maximum: "has reached its maximum hold time",
  revoked: "was revoked",
  lapsed: "could not be renewed in time",
  gone: "expired or was released by force",
  replaced:
    "was lost: the lock's token now belongs to another grant (the cluster was probably deleted and created again)",
};

export function lossError(lockName: string, loss: Loss, detail?: string): LockLostError {
  let message = `lock ${JSON.stringify(lockName)} ${descriptions[loss]}`;
  if (detail) message += `: ${detail}`;
  if (loss === "maximum" || loss === "revoked") return new LockRevokedError(message, { lockName, reason: loss });
  return new LockLostError(message, { lockName });
}
