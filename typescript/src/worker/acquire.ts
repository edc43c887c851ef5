// Acquiring: each attempt is sent until it has a result, and undone if its caller gives up.

import { monotonic, recentLeaseTime } from "../clock.js";
import {
  LimitReachedError,
  LockHeldError,
  LockRevokedError,
  NotHeldError,
  OutcomeUnknownError,
  UnavailableError,
} from "../errors.js";
import type { AcquireRequest, AttemptKey, Fields } from "../protocol.js";
import type { Deadlock } from "../types.js";
import { CALL_TIME, type Call, SHORT_WAIT } from "./cluster.js";
import type { Ticket } from "./queue.js";
import { warn } from "./report.js";
import { jitter } from "./retry.js";
import { type Hold, isHold, type Session, UNDO_PATIENCE } from "./session.js";
import { type Lane, pause, type Scope, sleep } from "./sync.js";

/** A longer wait is sent as several requests, so that proxies do not time out and a dead waiter leaves the queue. */
const MAX_WAIT_PER_REQUEST = 20_000;
/** The pause between the requests of a waiter without a connection. The cluster keeps its position for 5 s. */
const POLL_INTERVAL = 1000;
/** How long after the end of a wait the response may arrive. */
const RESPONSE_TIME = 500;
/** The time that even the shortest wait has for connecting and for its response. */
const MIN_TIME_LIMIT = 1000;
/** If the last response is late, a refusal from this long before the end of the wait is the result. */
const MAX_REFUSAL_AGE = 2000;
/** An acquire fails if this many of its grants expire before the client can renew them. */
const MAX_EXPIRED_GRANTS = 3;

const BUSY = "OWNED_BY_SOMEONE_ELSE";
const REFUSALS: unknown[] = [BUSY, "RELEASED_IN_THE_MEAN_TIME", "FORCED_RELEASED"];

export interface Acquired {
  hold: Hold;
  /** A value of leaseTime that is not later than the start of the TTL. */
  since: number;
  key: AttemptKey;
}

interface Attempt {
  readonly key: AttemptKey;
  /** The attempt may have a queue position or the lock. */
  needsUndo: boolean;
  /** The last request got no response. */
  retry: boolean;
}

/** One acquire, which may need several attempts. If it fails, it leaves neither a lock nor a queue position behind. */
export class Acquire {
  readonly #session: Session;
  readonly #request: AcquireRequest;
  readonly #scope: Scope;
  readonly #name: string;
  readonly #waitUntil: number;
  readonly #respondBy: number;
  #expiredGrants = 0;

  constructor(session: Session, request: AcquireRequest, scope: Scope) {
    const { wait } = request;
    this.#session = session;
    this.#request = request;
    this.#scope = scope;
    this.#name = request.fields.name;
    this.#waitUntil = monotonic() + wait;
    this.#respondBy = monotonic() + (wait > 0 ? Math.max(wait + RESPONSE_TIME, MIN_TIME_LIMIT) : CALL_TIME);
  }

  async run(): Promise<Acquired> {
    if (this.#request.wait === 0) return await this.#try();
    const { queues } = this.#session;
    const ticket = queues.enter(this.#request.fields);
    try {
      while (!ticket.queue.admitted.has(ticket) && this.#left > 0) {
        if (ticket.trying) {
          const acquired = await this.#tryBeforeWaiting();
          queues.noteTry(ticket, acquired !== undefined);
          if (acquired) return acquired;
        } else {
          await pause(this.#waitUntil, this.#scope, (wake) => {
            ticket.wake = wake;
          });
          this.#scope.check();
        }
      }
      if (this.#left > 0 || ticket.queue.admitted.has(ticket)) return await this.#wait(ticket);
    } finally {
      queues.leave(ticket);
    }
    return await this.#lastTry(ticket);
  }

  get #left(): number {
    return this.#waitUntil - monotonic();
  }

  /** Makes attempts without waiting, until one is granted or finds a holder. */
  async #try(): Promise<Acquired> {
    for (;;) {
      const acquired = await this.#attempt((attempt) => this.#send(attempt, 0, this.#session.lanes.calls));
      if (acquired) return acquired;
    }
  }

  /** Like `try`, but resolves with undefined after a failure that waiting may overcome. */
  async #tryBeforeWaiting(): Promise<Acquired | undefined> {
    try {
      return await this.#try();
    } catch (error) {
      if (this.#left <= 0 || !(error instanceof LockHeldError || isTransient(error))) throw error;
      return undefined;
    }
  }

  /** Waits in the cluster's queue. */
  async #wait(ticket: Ticket): Promise<Acquired> {
    // A free lock must not wait for the polls of other names.
    const free = ticket.connected ? undefined : await this.#tryBeforeWaiting();
    if (free) return free;
    do {
      const acquired = await this.#attempt((attempt) => this.#sendUntilGranted(attempt, ticket));
      if (acquired) return acquired;
    } while (this.#left > 0);
    return await this.#try();
  }

  /** Finishes a wait that ended in the local queue. Only the cluster can show that the lock is held. */
  async #lastTry({ queue }: Ticket): Promise<Acquired> {
    const { fields } = this.#request;
    const modes = JSON.stringify([fields.permits, fields.weight, fields.shared, fields.also]);
    const entered = await queue.lastTry.enter(this.#respondBy, this.#scope);
    try {
      const { refusal } = queue;
      if (refusal?.modes === modes && refusal.at > this.#waitUntil - RESPONSE_TIME / 2) throw refusal.error;
      if (!entered) throw new UnavailableError("no node completed the request in time", { lockName: this.#name });
      return await this.#try().catch((error) => {
        if (error instanceof LockHeldError) queue.refusal = { modes, at: monotonic(), error };
        throw error;
      });
    } finally {
      if (entered) queue.lastTry.leave();
    }
  }

  /** Makes one attempt. It resolves with undefined if the lock may be free, so that another attempt should follow. */
  async #attempt(send: (attempt: Attempt) => Promise<Fields>): Promise<Acquired | undefined> {
    const attempt = { key: this.#session.attempts.begin(), needsUndo: false, retry: false };
    const since = recentLeaseTime();
    try {
      const body = await send(attempt);
      if (body.status === BUSY) throw heldError(this.#name, body);
      if (body.status !== "ACQUIRED") return undefined;
      attempt.needsUndo = true;
      const acquired = await this.#refresh({ hold: body as unknown as Hold, since, key: attempt.key });
      this.#scope.check();
      attempt.needsUndo = false;
      return acquired;
    } catch (error) {
      if (!(error instanceof NotHeldError)) throw error;
      return undefined;
    } finally {
      const patience = this.#scope.canceled ? UNDO_PATIENCE : Math.min(UNDO_PATIENCE, this.#respondBy - monotonic());
      if (attempt.needsUndo) await this.#session.undo(this.#name, attempt.key, this.#request.lifetime, patience);
      else this.#session.attempts.end(attempt.key);
    }
  }

  /** Renews a grant that may be old, because the cluster may have made it at any time since the first request. */
  async #refresh(acquired: Acquired): Promise<Acquired> {
    let { hold, since } = acquired;
    for (let slow = 0; recentLeaseTime() - since > this.#request.ttl / 3; ) {
      const sent = recentLeaseTime();
      try {
        const deadline = Math.max(this.#deadline(0), monotonic() + RESPONSE_TIME);
        const { cutoff } = await this.#session.renew(this.#name, hold.token, deadline, this.#scope);
        hold = cutoff ? { ...hold, cutoff } : hold;
        since = sent;
        if (++slow === MAX_EXPIRED_GRANTS) break; // the holder's first check rejects a lease that has lapsed
      } catch (error) {
        if (error instanceof NotHeldError && ++this.#expiredGrants === MAX_EXPIRED_GRANTS) {
          const message = "the lock expires before the response arrives: use a longer TTL";
          throw new UnavailableError(message, { lockName: this.#name });
        }
        if (!isTransient(error) || this.#left <= 0) throw error;
      }
    }
    return { hold, since, key: acquired.key };
  }

  /** Sends an attempt repeatedly, which keeps its queue position, until it is granted or the wait is over. */
  async #sendUntilGranted(attempt: Attempt, ticket: Ticket): Promise<Fields> {
    const { queues, lanes } = this.#session;
    // The first request is short, because only a response confirms the queue position and lets the next waiter join.
    let queued = false;
    let warned = false;
    let recentRefusal: Fields | undefined;
    for (;;) {
      if (queued && !attempt.retry && !queues.connect(ticket)) {
        await sleep(Math.min(POLL_INTERVAL, this.#left - SHORT_WAIT), this.#scope);
      }
      const connected = queues.connect(ticket);
      const wait = queued && connected ? Math.min(this.#left, MAX_WAIT_PER_REQUEST) : 0;
      try {
        const body = await this.#send(attempt, Math.max(wait, SHORT_WAIT), connected ? undefined : lanes.polls);
        if (body.status === "ACQUIRED" && !queued) queues.noteTry(ticket, true);
        if (body.status !== BUSY) return body;
        attempt.needsUndo = true;
        if (this.#left <= 0) return body;
        if (this.#left <= MAX_REFUSAL_AGE) recentRefusal = body;
        if (body.deadlock && !warned) {
          warned = true;
          warn("deadlock", `still waiting for ${JSON.stringify(this.#name)}: ${(body.deadlock as Deadlock).message}`);
        }
        attempt.retry = false;
        queued = true;
        queues.confirm(ticket);
      } catch (error) {
        if (error instanceof LimitReachedError && attempt.needsUndo && (!attempt.retry || this.#left > 0)) {
          // A full node rejects new waiters and keeps spare memory for retries. The flag is not set on every request,
          // because then a caller without the permission to read would not learn that the lock is held.
          if (attempt.retry) await sleep(Math.min(jitter(POLL_INTERVAL), this.#left), this.#scope);
        } else if (isTransient(error) && this.#left > 0) {
          warn("acquire", `still trying to acquire ${JSON.stringify(this.#name)}: ${error.message}`);
        } else if (isTransient(error) && recentRefusal) {
          return recentRefusal; // the undo takes back any grant that was on its way
        } else throw error;
        attempt.retry = attempt.needsUndo;
      }
    }
  }

  async #send(attempt: Attempt, wait: number, lane: Lane | undefined): Promise<Fields> {
    const call: Call = {
      method: "POST",
      path: "/v1/acquire",
      fields: { ...this.#request.fields, ...attempt.key },
      lockName: this.#name,
      lane,
      scope: this.#scope,
      deadline: this.#deadline(wait),
      waits: wait > 0,
      waitUntil: monotonic() + wait,
      fast: !attempt.needsUndo,
      under: wait > 0 ? this.#request.under : "",
      maybeApplied: attempt.retry,
      exempt: attempt.needsUndo,
      accept: (body, status) => isHold(body, status, this.#name) || (status === 409 && REFUSALS.includes(body.status)),
    };
    try {
      return await this.#session.send(call);
    } catch (error) {
      // After a cutoff, the lock stays held although the acquire has failed.
      attempt.needsUndo ||= call.maybeApplied === true || error instanceof LockRevokedError;
      throw error;
    }
  }

  #deadline(wait: number): number {
    return Math.min(monotonic() + wait + CALL_TIME, this.#respondBy);
  }
}

function isTransient(error: unknown): error is UnavailableError | OutcomeUnknownError {
  return error instanceof UnavailableError || error instanceof OutcomeUnknownError;
}

function heldError(lockName: string, body: Fields): LockHeldError {
  const deadlock = body.deadlock as Deadlock | undefined;
  const holder = body.holder && {
    owner: body.holder,
    token: body.holderToken ?? 0n,
    ttl: body.holderTimeout ?? 0,
    createdAt: body.holderCreatedAt,
    updatedAt: body.holderUpdatedAt,
    expiresAt: body.holderExpiresAt,
  };
  const state = `${body.waitingFor ? "reserved" : "held"} by ${holder ? JSON.stringify(body.holder) : "another client"}`;
  const message = `lock ${JSON.stringify(body.name ?? lockName)} is ${state}${deadlock ? `: ${deadlock.message}` : ""}`;
  return new LockHeldError(message, { lockName, holder: holder || undefined, waiting: body.waiting ?? 0, deadlock });
}
