/// <reference lib="esnext.disposable" preserve="true" />

import { type LockLostError, NotHeldError } from "./errors.js";
import { Lease, lossError } from "./lease.js";
import type { Grant } from "./protocol.js";
import type { HeldPart } from "./types.js";

/** A lock that is renewed until it is released or lost. Its members can be destructured. */
export interface Lock extends HeldPart, AsyncDisposable {
  /** The fencing token, which is higher than that of any earlier grant. Send it with every write. */
  readonly token: bigint;
  /** All names of a multi-lock, starting with `name`. */
  readonly parts: readonly HeldPart[];
  /** Aborts with a `LockLostError` before another client can acquire the lock, unless the event loop is blocked. */
  readonly signal: AbortSignal;
  /** Throws a `LockLostError` if the work must stop. It reads the clock, so it also works in synchronous code. */
  readonly check: () => void;
  /**
   * Releases the lock, and rejects with a `LockLostError` if it was lost before. If the cluster does not respond within
   * 5 s, the release continues in the background. Further calls return the same result.
   */
  readonly release: () => Promise<void>;
}

export class HeldLock implements Lock {
  readonly name: string;
  readonly token: bigint;
  readonly slots: readonly number[];
  readonly fence: string;
  readonly parts: readonly HeldPart[];
  readonly #lease: Lease;
  readonly #send: () => Promise<boolean>;
  #controller: AbortController | undefined;
  #error: LockLostError | undefined;
  #released: Promise<void> | undefined;

  /** `send` releases the lock in the cluster, and resolves with false if the lock had already ended. */
  constructor(grant: Grant, send: () => Promise<boolean>) {
    ({ name: this.name, slots: this.slots, fence: this.fence } = grant.parts[0]);
    this.token = grant.token;
    this.parts = grant.parts;
    this.#lease = new Lease(grant.cells);
    this.#send = send;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    const error = this.loss();
    if (error) this.#controller.abort(error);
    return this.#controller.signal;
  }

  get held(): boolean {
    return !this.#released && !this.#error;
  }

  readonly check = (): void => {
    const error = this.loss();
    if (error) throw error;
    if (this.#released)
      throw new NotHeldError(`lock ${JSON.stringify(this.name)} was released`, { lockName: this.name });
  };

  readonly release = (): Promise<void> => {
    this.loss();
    this.#released ??= this.#release();
    this.#released.catch(() => {}); // a caller need not wait for the result
    return this.#released;
  };

  async [Symbol.asyncDispose](): Promise<void> {
    // The caller of an earlier release has already received its error.
    await (this.#released?.catch(() => {}) ?? this.release());
  }

  /** Returns the error if the lock is lost, after consulting the lease. */
  loss(detail?: string): LockLostError | undefined {
    const loss = this.held && this.#lease.loss();
    if (loss) this.lose(lossError(this.name, loss, loss === "lapsed" ? detail : undefined));
    return this.#error;
  }

  lose(error: LockLostError): void {
    this.#error ??= error;
    this.#controller?.abort(this.#error);
  }

  async #release(): Promise<void> {
    if (!(await this.#send())) this.lose(lossError(this.name, "gone"));
    if (this.#error) throw this.#error;
  }
}
