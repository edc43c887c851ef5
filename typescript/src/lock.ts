/// <reference lib="esnext.disposable" preserve="true" />

import { AsyncResource } from "node:async_hooks";
import { monotonic, recentLeaseTime } from "./clock.js";
import { LockLostError, NotHeldError } from "./errors.js";
import { Lease, lossError } from "./lease.js";
import { partsOf } from "./parts.js";
import type { AcquireFields, Grant } from "./protocol.js";
import { liveController } from "./signal.js";
import type { HeldPart, Part } from "./types.js";

/**
 * A lock that is renewed until it is released or lost. Its members can be destructured, but `fence.advance` needs the
 * lock itself.
 */
export interface Lock extends HeldPart, AsyncDisposable {
  /** The fencing token, which is higher than that of any earlier grant. Check it before you read or write. */
  readonly token: bigint;
  /** All names of a multi-lock, starting with `name`. */
  readonly parts: readonly HeldPart[];
  /**
   * Aborts before another client can acquire the lock: with a `LockLostError` on a loss, and with a `NotHeldError` on
   * release. Reading its state consults the clock. Its listeners are late if the event loop is blocked.
   *
   * Listeners run in the `AsyncLocalStorage` context of the call that acquired the lock.
   */
  readonly signal: AbortSignal;
  /** Throws a `LockLostError` if the work must stop. It reads the clock, so it also works in synchronous code. */
  readonly check: () => void;
  /**
   * Releases the lock, and rejects with a `LockLostError` if it was lost before. If the cluster does not respond within
   * 5 s, or the lease has already ended, the release continues in the background. Further calls return the same result.
   */
  readonly release: () => Promise<void>;
}

/** A lock whose holder can declare its work done. Programs implement it in their test doubles, so it gains no members. */
export interface AcquiredLock extends Lock {
  /**
   * Declares that the work has succeeded. Call it after the last commit. The release, including that of `withLock`, then
   * reports a loss with a `SemaWarning` instead of rejecting. It affects neither `signal`, `check` nor token checks.
   */
  readonly markDone: () => void;
}

/** The lock that `lock`, `tryLock` and `withLock` provide. */
export interface DetachableLock extends AcquiredLock {
  /**
   * Aborts the signal and renews the lock for the last time, so that it stays held for one TTL. Any process can then pass
   * its token to `touchToken` or `releaseToken`.
   *
   * It rejects with a `LockLostError` if the lock was lost, even after `markDone`, and with another error if the cluster
   * does not confirm the renewal within 10 s. In either case, the client neither renews nor releases the lock again.
   * Further calls, `release` and the end of `withLock` send nothing, and have the same result.
   */
  readonly detach: () => Promise<void>;
}

/** The requests that end a lock. Each of them stops its renewal. */
export interface Endings {
  /** Releases the lock in the cluster, and calls `done` with false if the lock had already ended. */
  release(done: (intact: boolean) => void): void;
  /** Renews the lock for the last time, and rejects unless it is still held. */
  detach(): Promise<void>;
  /** Leaves the lock to expire. */
  abandon(): void;
}

/** The key of what `fence.advance` reads from a lock. It is registered, so that it works across copies of the package. */
export const FENCE_STATE = Symbol.for("semanode.fenceState");

export class HeldLock implements DetachableLock {
  readonly name: string;
  readonly token: bigint;
  readonly slots: readonly number[];
  readonly fence: string;
  readonly parts: readonly HeldPart[];
  readonly #fields: AcquireFields;
  readonly #lease: Lease;
  readonly #endings: Endings;
  /** The asynchronous context of the acquire, in which abort listeners run. */
  readonly #context = new AsyncResource("SemaLock");
  #controller: AbortController | undefined;
  #error: LockLostError | undefined;
  /** The result of the release or the detach, once either has begun. */
  #released: Promise<void> | undefined;
  #detached = false;
  #done = false;

  constructor(grant: Grant, fields: AcquireFields, endings: Endings) {
    const first = grant.parts[0];
    this.name = first.name;
    this.slots = first.slots;
    this.fence = first.fence;
    this.token = grant.token;
    this.parts = grant.parts;
    this.#fields = fields;
    this.#lease = Lease.at(grant.slab as SharedArrayBuffer, grant.offset);
    this.#endings = endings;
  }

  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = liveController(() => this.loss());
      if (!this.held) this.#abort();
    }
    return this.#controller.signal;
  }

  get held(): boolean {
    return !this.#released && !this.#error;
  }

  get [FENCE_STATE](): { parts: Part[]; released: boolean; detached: boolean } {
    return { parts: partsOf(this.#fields), released: this.#released !== undefined, detached: this.#detached };
  }

  readonly check = (): void => {
    if (this.loss() || this.#released) throw this.#reason();
  };

  readonly markDone = (): void => {
    this.#done = true;
  };

  readonly release = (): Promise<void> => {
    const released = this.end();
    released.catch(() => {}); // a caller need not wait for the result
    return released;
  };

  readonly detach = (): Promise<void> => {
    const detached = this.#detach();
    detached.catch(() => {}); // a caller may leave the result to `withLock`
    return detached;
  };

  async [Symbol.asyncDispose](): Promise<void> {
    // The caller of an earlier release has already received its error.
    if (this.#released) await this.#released.catch(() => {});
    else await this.end();
  }

  /** Is like `release`, but the caller must handle the result. */
  end(): Promise<void> {
    const now = recentLeaseTime();
    const lost = this.loss(undefined, now); // its listeners may release the lock
    if (this.#released) return this.#released;
    const began = monotonic();
    const { deadline } = this.#lease;

    // The lock counts as released before its signal aborts, and the signal aborts before the release is sent.
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const settle = (error?: unknown) => (error ? reject(error) : resolve());
    this.#released = this.#done ? promise.catch(warnOfLoss) : promise;
    if (!lost) this.#abort();
    // A lease usually ends in an outage, in which the release would keep the caller waiting in vain.
    if (lost && this.#lease.ended(now)) settle(lost);

    const finish = (intact: boolean) => {
      this.#noteRelease(intact, began, deadline);
      settle(this.#error);
    };
    try {
      if (this.#lease.gone) finish(false);
      else this.#endings.release(finish);
    } catch (error) {
      settle(error);
    }
    return this.#released;
  }

  #detach(): Promise<void> {
    const lost = this.loss(undefined, recentLeaseTime()); // its listeners may release or detach the lock
    if (this.#released) return this.#detached ? this.#released : Promise.reject(this.#reason());

    // The lock counts as released before its signal aborts, so that no listener can release it.
    this.#detached = true;
    if (lost) {
      this.#endings.abandon();
      this.#released = Promise.reject(lost);
    } else {
      this.#released = this.#renewLast();
      this.#abort();
    }
    return this.#released;
  }

  /** Sends the last renewal, and records a loss that only its response has shown. */
  async #renewLast(): Promise<void> {
    try {
      await this.#endings.detach();
    } catch (error) {
      if (error instanceof LockLostError) this.lose(error);
      throw error;
    }
  }

  /** Records a loss that only the release has shown. The release began at the monotonic time `began`. */
  #noteRelease(intact: boolean, began: number, deadline: number): void {
    if (!intact) {
      this.lose(lossError(this.name, this.#lease.replaced ? "replaced" : "gone"));
      return;
    }
    // The check before the release may have missed a suspension, and an unconfirmed release also counts as intact.
    const beganInLeaseTime = recentLeaseTime() - (monotonic() - began);
    if (beganInLeaseTime >= deadline) this.lose(lossError(this.name, "lapsed"));
  }

  /** Returns the error if the lock is lost, after consulting the lease. `detail` explains a lapse. */
  loss(detail?: string, now?: number): LockLostError | undefined {
    if (!this.held) return this.#error;
    const loss = this.#lease.loss(now);
    if (loss === "lapsed") this.lose(lossError(this.name, loss, detail));
    else if (loss) this.lose(lossError(this.name, loss));
    return this.#error;
  }

  lose(error: LockLostError): void {
    this.#error ??= error;
    this.#abort();
  }

  #reason(): Error {
    if (this.#error) return this.#error;
    const ending = this.#detached ? "detached" : "released";
    return new NotHeldError(`lock ${JSON.stringify(this.name)} was ${ending}`, { lockName: this.name });
  }

  #abort(): void {
    if (!this.#controller) return;
    // A stack trace would be the most expensive part of a release.
    const { stackTraceLimit } = Error;
    Reflect.set(Error, "stackTraceLimit", 0);
    const reason = this.#reason();
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    this.#context.runInAsyncScope(this.#controller.abort, this.#controller, reason);
  }
}

/** Turns a loss into a warning, and throws any other error. */
function warnOfLoss(error: unknown): void {
  if (!(error instanceof LockLostError)) throw error;
  process.emitWarning(`the work is done, but its lock was lost: ${error.message}`, "SemaWarning");
}
