// A waiter's position in the cluster's queue, which it keeps by sending the same attempt again and again.

import { LimitReachedError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Deadlock } from "../types.js";
import { type AcquireState, type Attempt, isTransient } from "./attempt.js";
import type { Ticket } from "./queue.js";
import { BUSY } from "./refusal.js";
import { warn } from "./report.js";
import { jitter } from "./retry.js";
import { sleep } from "./sync.js";
import * as timeouts from "./timeouts.js";

export class Position {
  readonly #state: AcquireState;
  readonly #attempt: Attempt;
  readonly #ticket: Ticket;
  /** A response has confirmed the position. */
  #confirmed = false;
  #deadlockReported = false;
  /** A refusal from shortly before the end of the wait. It is the result if the last request fails. */
  #recentRefusal: Fields | undefined;

  constructor(state: AcquireState, attempt: Attempt, ticket: Ticket) {
    this.#state = state;
    this.#attempt = attempt;
    this.#ticket = ticket;
  }

  /** Resolves with the last response, once the attempt has left the queue or the wait is over. */
  async keep(): Promise<Fields> {
    for (;;) {
      if (this.#mustPoll()) await this.#pauseBetweenPolls();
      let result: Fields | undefined;
      try {
        const body = await this.#send();
        result = this.#handleResponse(body);
      } catch (error) {
        result = await this.#handleError(error);
      }
      if (result) return result;
    }
  }

  /** Reports whether the waiter has a position, but cannot reserve a connection on which to wait. */
  #mustPoll(): boolean {
    if (!this.#confirmed || this.#attempt.retry) return false;
    return !this.#state.session.queues.connect(this.#ticket);
  }

  #pauseBetweenPolls(): Promise<void> {
    const { waitLeft, scope } = this.#state;
    return sleep(Math.min(timeouts.POLL_INTERVAL, waitLeft - timeouts.SHORT_WAIT), scope);
  }

  #send(): Promise<Fields> {
    const { queues, lanes } = this.#state.session;
    const connected = queues.connect(this.#ticket);
    if (!connected) return this.#attempt.send(timeouts.SHORT_WAIT, lanes.polls);
    // The first request is short, because only a response confirms the position and lets the next waiter join.
    if (!this.#confirmed) return this.#attempt.send(timeouts.SHORT_WAIT, "reserved");
    const wait = Math.min(this.#state.waitLeft, timeouts.MAX_WAIT_PER_REQUEST);
    return this.#attempt.send(Math.max(wait, timeouts.SHORT_WAIT), "reserved");
  }

  /** Returns the result of the wait, or undefined if another request must follow. */
  #handleResponse(body: Fields): Fields | undefined {
    const { queues } = this.#state.session;
    const grantedAtOnce = body.status === "ACQUIRED" && !this.#confirmed;
    if (grantedAtOnce) queues.noteTry(this.#ticket, true);
    if (body.status !== BUSY) return body;

    this.#attempt.needsUndo = true;
    const { waitLeft } = this.#state;
    if (waitLeft <= 0) return body;
    if (waitLeft <= timeouts.MAX_REFUSAL_AGE) this.#recentRefusal = body;
    if (body.deadlock) this.#reportDeadlock(body.deadlock as Deadlock);
    this.#attempt.retry = false;
    this.#confirmed = true;
    queues.confirm(this.#ticket);
    return undefined;
  }

  #reportDeadlock({ message }: Deadlock): void {
    if (this.#deadlockReported) return;
    this.#deadlockReported = true;
    warn("deadlock", `still waiting for ${JSON.stringify(this.#state.name)}: ${message}`);
  }

  /** Like `handleResponse`, for a failed request. It rethrows an error that ends the wait. */
  async #handleError(error: unknown): Promise<Fields | undefined> {
    if (error instanceof LimitReachedError) {
      await this.#handleFullNode(error);
    } else if (!isTransient(error)) {
      throw error;
    } else if (this.#state.waitLeft > 0) {
      warn("acquire", `still trying to acquire ${JSON.stringify(this.#state.name)}: ${error.message}`);
    } else if (this.#recentRefusal) {
      return this.#recentRefusal; // the undo takes back any grant that was on its way
    } else {
      throw error;
    }
    this.#attempt.retry = this.#attempt.needsUndo;
    return undefined;
  }

  /**
   * A full node rejects new waiters and keeps spare memory for retries, so a waiter that may have a position continues
   * with the retry flag. The flag is not set on every request, because then a caller without the permission to read
   * would not learn that the lock is held.
   */
  async #handleFullNode(error: LimitReachedError): Promise<void> {
    const attempt = this.#attempt;
    if (!attempt.needsUndo) {
      // A node checks the rate before it queues a wait. An undo would count toward that rate, and is never rejected.
      const isRateLimited = error.retryAfter !== undefined;
      if (!isRateLimited) attempt.needsUndo = true; // a node may reject a wait that stays queued
      throw error;
    }
    if (!attempt.retry) return;
    const { waitLeft, scope } = this.#state;
    if (waitLeft <= 0) throw error;
    await sleep(Math.min(jitter(timeouts.POLL_INTERVAL), waitLeft), scope);
  }
}
