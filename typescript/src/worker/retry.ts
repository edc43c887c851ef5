// The retry policy: backoff, the retry budget, and time limits for busy nodes. See Overload in docs/guarantees.md.

import { monotonic } from "../clock.js";
import { pause, type Scope, sleep } from "./sync.js";

const FIRST_PAUSE = 25;
export const MAX_PAUSE = 1000;
/** The budget gains one retry in this time. */
const REFILL_TIME = 50;
const BURST = 20;
/** The number of retries that a retry earns with a final response. */
const CREDIT = 2;
const MAX_TRY_TIME = 8000;
/** How long a slow response outweighs faster ones, and how long it counts if no other follows. */
const PEAK_TIME = 5000;
const LATENCY_LIFETIME = 30_000;

/** Returns a random time between half of a pause and all of it. */
export function jitter(time: number): number {
  return time * (1 - Math.random() / 2);
}

/** Random pauses, up to a limit that doubles each time. */
export class Backoff {
  #limit = FIRST_PAUSE;

  next(): number {
    const time = Math.random() * this.#limit;
    this.#limit = Math.min(2 * this.#limit, MAX_PAUSE);
    return time;
  }
}

/** Paces the retries of one session. */
export class Budget {
  #tokens = BURST;
  #updated = monotonic();
  #timer: NodeJS.Timeout | undefined;
  readonly #urgent = new Set<() => void>();
  readonly #others = new Set<() => void>();

  /** Sleeps before a retry, and then waits briefly for the budget. An urgent retry goes before all others. */
  async sleep(time: number, deadline: number, scope: Scope, urgent = false): Promise<void> {
    const began = monotonic();
    await sleep(time, scope);
    if (monotonic() < began + time) return; // interrupted
    const waiting = urgent ? this.#urgent : this.#others;
    let turn = () => {};
    await pause(began + Math.min(jitter(MAX_PAUSE), (deadline - began) / 2), scope, (wake) => {
      turn = wake;
      waiting.add(turn);
      this.#distribute(0);
    });
    waiting.delete(turn);
    scope.check();
  }

  /** Records that a retry got a final response. */
  earn(): void {
    this.#distribute(CREDIT);
  }

  #distribute(credit: number): void {
    const now = monotonic();
    this.#tokens = Math.min(BURST, this.#tokens + (now - this.#updated) / REFILL_TIME + credit);
    this.#updated = now;
    clearTimeout(this.#timer);
    for (const waiting of [this.#urgent, this.#others]) {
      for (const wake of waiting) {
        if (this.#tokens < 1) {
          this.#timer = setTimeout(() => this.#distribute(0), REFILL_TIME);
          return;
        }
        this.#tokens--;
        waiting.delete(wake);
        wake();
      }
    }
  }
}

/** The slowest recent response of one node. A frozen node sends none, so its time limits stay short. */
export class Latency {
  #peak = 0;
  #at = Number.NEGATIVE_INFINITY;

  record(elapsed: number): void {
    if (elapsed < this.#peak && monotonic() - this.#at <= PEAK_TIME) return;
    this.#peak = elapsed;
    this.#at = monotonic();
  }

  /** Returns a time limit, raised if the node has been too slow for it. */
  extend(limit: number): number {
    if (monotonic() - this.#at > LATENCY_LIFETIME) return limit;
    return Math.max(limit, Math.min(2 * this.#peak, MAX_TRY_TIME));
  }
}
