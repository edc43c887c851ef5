// @ts-check
// Limits the load that polling puts on the cluster. Each list request needs a quorum, and counts toward the rate limit
// of the user's identity.

import { get } from './api.js';
import { now } from './time.js';

/** @import { Page } from './api.js' */

// Together with the polls of the status and the deadlocks, a tab stays below three requests per second.
const requestInterval = 600;
const maxRest = 60_000;

/** A series of list requests. */
export class Poll {
  #abort = new AbortController();
  #requests = 0;
  #busy = 0; // time spent waiting for responses, in ms

  get canceled() {
    return this.#abort.signal.aborted;
  }

  /** The least time until the next poll, in ms. A search of all names must not keep the leader busy. */
  get rest() {
    return Math.min(5 * this.#busy, maxRest);
  }

  cancel() {
    this.#abort.abort();
  }

  /**
   * Reads a page. It throws if the poll is canceled.
   * @param {Record<string, string>} params @param {boolean} [urgent] whether to skip the pause between requests
   */
  async list(params, urgent = false) {
    const { signal } = this.#abort;
    if (this.#requests > 0 && !urgent) {
      await new Promise((resolve) => setTimeout(resolve, requestInterval));
    }
    this.#requests++;
    const began = performance.now();
    const page = /** @type {Page} */ ((await get('v1/list', params, signal)).body);
    this.#busy += performance.now() - began;
    signal.throwIfAborted();
    for (const holder of page.semaphores.flatMap((s) => s.holders)) {
      holder.checkedAt = now();
    }
    return page;
  }
}
