// Cancellation, timers and semaphores. Deadlines are values of monotonic.

import { monotonic } from "../clock.js";
import { SemaError } from "../errors.js";

const MAX_TIMER = 2 ** 31 - 1;

/** The cancellation of one operation. It is much cheaper than an AbortController. */
export class Scope {
  canceled = false;
  /** Interrupts what the operation is waiting for. An operation waits for one thing at a time. */
  interrupt: (() => void) | undefined;

  cancel(): void {
    this.canceled = true;
    this.interrupt?.();
  }

  check(): void {
    if (this.canceled) throw new SemaError("the call was canceled");
  }
}

/** Resolves at the deadline, on cancellation, or when the function that `subscribe` receives is called. */
export function pause(deadline: number, scope?: Scope, subscribe?: (wake: () => void) => void): Promise<void> {
  return new Promise((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    const wake = () => {
      clearTimeout(timer);
      resolve();
    };
    const tick = () => {
      const left = deadline - monotonic();
      if (left <= 0 || scope?.canceled) {
        wake();
      } else if (left < Number.POSITIVE_INFINITY) {
        // A timer can fire early, and has a maximum duration, so the clock decides.
        timer = setTimeout(tick, Math.min(Math.ceil(left), MAX_TIMER));
      }
    };
    if (scope) scope.interrupt = wake;
    tick();
    subscribe?.(wake);
  });
}

export async function sleep(time: number, scope?: Scope): Promise<void> {
  await pause(monotonic() + time, scope);
  scope?.check();
}

/** Waits for a task for a limited time. The task continues afterwards. */
export function awaitAtMost(time: number, task: Promise<unknown>, scope?: Scope): Promise<void> {
  return pause(monotonic() + time, scope, (wake) => task.then(wake, wake));
}

/** A FIFO semaphore. */
export class Lane {
  #free: number;
  readonly #waiters = new Set<{ wake?: () => void }>();

  constructor(size: number) {
    this.#free = size;
  }

  /** Takes a slot. It resolves with false if the deadline passes or the scope is canceled first. */
  async enter(deadline: number, scope: Scope): Promise<boolean> {
    if (this.#free > 0) {
      this.#free--;
      return true;
    }
    const waiter: { wake?: () => void } = {};
    this.#waiters.add(waiter);
    await pause(deadline, scope, (wake) => {
      waiter.wake = wake;
    });
    const stillWaiting = this.#waiters.delete(waiter); // `leave` removes the waiter that gets its slot
    return !stillWaiting;
  }

  leave(): void {
    const [next] = this.#waiters;
    if (!next) {
      this.#free++;
      return;
    }
    this.#waiters.delete(next);
    next.wake?.();
  }
}
