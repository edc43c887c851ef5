import type { Scope } from "./sync.js";

/**
 * Limits how many operations start in one turn of the event loop. Node.js reads responses only between turns. After a
 * long turn, tries would be late although their responses have arrived, and their retries would prolong the next turn.
 */
export class TurnLimit {
  readonly #limit: number;
  readonly #waiters = new Set<{ scope: Scope; resolve(): void }>();
  /** The operations of this turn. If there are any, `#nextTurn` is scheduled. */
  #started = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Resolves in FIFO order when the operation may start. The caller must then check its scope. */
  wait(scope: Scope): Promise<void> {
    if (this.#started === this.#limit) return new Promise((resolve) => this.#waiters.add({ scope, resolve }));
    this.#count();
    return Promise.resolve();
  }

  #count(): void {
    if (this.#started === 0) setImmediate(() => this.#nextTurn());
    this.#started++;
  }

  #nextTurn(): void {
    this.#started = 0;
    for (const waiter of this.#waiters) {
      if (this.#started === this.#limit) return;
      this.#waiters.delete(waiter);
      if (!waiter.scope.canceled) this.#count();
      waiter.resolve();
    }
  }
}
