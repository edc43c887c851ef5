import { monotonic } from "../clock.js";
import { LATENCY_LIFETIME, MAX_SWITCH_TIME, PEAK_TIME } from "./timeouts.js";

/** The slowest recent response of one node. A frozen node sends none, so its time limits stay short. */
export class Latency {
  lastResponse = Number.NEGATIVE_INFINITY;
  #peak = 0;
  #peakAt = Number.NEGATIVE_INFINITY;

  record(elapsed: number): void {
    const now = monotonic();
    this.lastResponse = now;
    if (elapsed < this.#peak && now - this.#peakAt <= PEAK_TIME) return;
    this.#peak = elapsed;
    this.#peakAt = now;
  }

  /** Returns a time limit, raised if the node has been too slow for it. */
  extend(limit: number): number {
    if (monotonic() - this.#peakAt > LATENCY_LIFETIME) return limit;
    return Math.max(limit, Math.min(2 * this.#peak, MAX_SWITCH_TIME));
  }
}
