// One attempt of an acquire. All of its requests have the same idempotency key, so it takes effect at most once.

import { monotonic } from "../clock.js";
import { LockRevokedError, NotHeldError, OutcomeUnknownError, UnavailableError } from "../errors.js";
import type { AcquireRequest, AttemptKey, Fields } from "../protocol.js";
import type { Call } from "./call.js";
import { isRefusal } from "./refusal.js";
import { isHold, type Session } from "./session.js";
import type { Scope } from "./sync.js";
import * as timeouts from "./timeouts.js";

/**
 * This many finished attempts of one acquire suggest that a copy of the process uses the client ID. A lost response can
 * cause a single one, and a new ID counts toward the `clients` quota.
 */
const RETIRE_AFTER = 2;

/** What the attempts of one acquire share. Times are values of monotonic. */
export class AcquireState {
  readonly session: Session;
  readonly request: AcquireRequest;
  readonly scope: Scope;
  readonly name: string;
  readonly waitUntil: number;
  /** When the caller must have a result. */
  readonly respondBy: number;
  /** The number of grants that expired before the client could renew them. */
  expiredGrants = 0;
  /** The number of attempts that the cluster has reported as finished. */
  finishedAttempts = 0;

  constructor(session: Session, request: AcquireRequest, scope: Scope) {
    const now = monotonic();
    this.session = session;
    this.request = request;
    this.scope = scope;
    this.name = request.fields.name;
    this.waitUntil = now + request.wait;
    this.respondBy = now + timeLimit(request.wait);
  }

  /** The rest of the wait. It is negative once the wait is over. */
  get waitLeft(): number {
    return this.waitUntil - monotonic();
  }

  /** Returns the deadline of a request that starts now, and that the node may hold back for `wait`. */
  deadline(wait: number): number {
    return Math.min(monotonic() + wait + timeouts.MAX_TRY_TIME, this.respondBy);
  }
}

function timeLimit(wait: number): number {
  if (wait === 0) return timeouts.CALL_TIME;
  return Math.max(wait + timeouts.RESPONSE_TIME, timeouts.MIN_ACQUIRE_TIME);
}

export class Attempt {
  readonly key: AttemptKey;
  /** The attempt may have a queue position or the lock. */
  needsUndo = false;
  /** The cluster has reported the attempt as finished. An undo could then release the lock of a restored copy. */
  finished = false;
  /** The last request got no response. */
  retry = false;
  readonly #state: AcquireState;
  /** See `Call.silentAt`. Most attempts never wait for long, and need none. */
  #silentAt: Call["silentAt"];

  /** The caller must call `end` or `undo` later. */
  constructor(state: AcquireState) {
    this.#state = state;
    this.key = state.session.attempts.begin();
  }

  /** Sends one request, and resolves with a grant or a refusal. */
  async send(wait: number, lane: Call["lane"]): Promise<Fields> {
    const { session, request, scope, name } = this.#state;
    const waits = wait > 0;
    if (wait > timeouts.FIRST_PROBE_AFTER) this.#silentAt ??= new Set();
    const call: Call = {
      kind: this.needsUndo ? "repeated acquire" : "other",
      method: "POST",
      path: "/v1/acquire",
      fields: Object.assign({}, request.fields, this.key),
      lockName: name,
      lane,
      scope,
      deadline: this.#state.deadline(wait),
      waits,
      waitUntil: monotonic() + wait,
      silentAt: this.#silentAt,
      mayStream: !this.needsUndo,
      under: waits ? request.under : "",
      maybeApplied: this.retry,
      accept: (body, status) => isHold(body, status, name) || isRefusal(body, status),
    };
    try {
      return await session.send(call);
    } catch (error) {
      // After a cutoff, the lock stays held although the acquire has failed.
      if (error instanceof LockRevokedError) this.needsUndo = true;
      if (error instanceof NotHeldError) this.#noteFinished();
      throw error;
    } finally {
      // One try may be granted although another is refused.
      if (call.maybeApplied) this.needsUndo = true;
    }
  }

  #noteFinished(): void {
    const state = this.#state;
    this.finished = true;
    state.finishedAttempts++;
    if (state.finishedAttempts === RETIRE_AFTER) state.session.attempts.retire(this.key.client);
  }

  /** Ends an attempt that is finished or leaves nothing behind, or whose lock a holder has taken over. */
  end(): void {
    this.#state.session.attempts.end(this.key);
  }

  /** Removes the attempt's queue position or lock. If that takes too long, it continues in the background. */
  undo(): Promise<void> {
    const { session, request, scope, name, respondBy } = this.#state;
    let patience = timeouts.UNDO_PATIENCE;
    if (!scope.canceled) patience = Math.min(patience, respondBy - monotonic());
    return session.undo(name, this.key, request.lifetime, patience);
  }
}

/** Reports whether a request may succeed if it is sent again. */
export function isTransient(error: unknown): error is UnavailableError | OutcomeUnknownError {
  return error instanceof UnavailableError || error instanceof OutcomeUnknownError;
}
