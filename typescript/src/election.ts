/// <reference lib="esnext.disposable" preserve="true" />

import { inspect } from "node:util";
import { monotonic } from "./clock.js";
import type { Dispatcher } from "./dispatcher.js";
import {
  DeniedError,
  InvalidRequestError,
  LockLostError,
  messageOf,
  StaleTokenError,
  UnauthenticatedError,
} from "./errors.js";
import type { HeldLock } from "./lock.js";
import { type Locks, stop, type Work } from "./locks.js";
import { enclosing, runOutsideLocks } from "./nesting.js";
import type { CampaignOptions, LockOptions } from "./types.js";

/** The least time between two acquires, in case `lead` ends or the acquire fails at once. */
const MIN_INTERVAL = 1000;
export const CLOSE_WAIT = 20_000;
/**
 * How long rejected credentials end a campaign that has had no term. Nodes reject wrong credentials at once, so those of
 * an older campaign have probably worked. A lone waiter receives no confirmation that could prove it.
 */
const PROBATION = 15_000;

/** One candidate's part in a leader election. It keeps the process alive, and its members can be destructured. */
export interface Election extends AsyncDisposable {
  /** Reports whether this candidate may act as the leader now. It reads the clock, and sends no request. */
  readonly isLeader: () => boolean;
  /**
   * Leaves the election. A leader's signal aborts, and its lock is renewed until `lead` has ended. The call waits up to
   * 20 s for the release, unless it is made inside `lead`. The client stays usable.
   */
  readonly close: () => Promise<void>;
  /**
   * Resolves when the campaign has ended after a `close` of the election or its client. It rejects if the acquire fails
   * permanently, as for a missing permission. That also emits a `SemaWarning`, and is never an unhandled rejection.
   *
   * Rejected credentials end the campaign only in its first 15 s, and only if it has had no term yet. Later they may be
   * in a rotation, so the candidate warns and retries.
   */
  readonly done: Promise<void>;
}

/** What differs between the candidates of an election, of a shard, and of a worker's membership in its group. */
export interface Role {
  /** The first word of each warning. */
  readonly subject: string;
  /** How a warning refers to `lead`. */
  readonly work: string;
  /** Another lock has proved the credentials, so their rejection never ends the campaign. */
  readonly hasProvenCredentials: boolean;
  /** Whether the candidate logs the error that ends its campaign. Otherwise its creator does. */
  readonly logsPermanentError: boolean;
  readonly describeLoss: (cause: string) => string;
}

const LEADER: Role = {
  subject: "election",
  work: "the leader's function",
  hasProvenCredentials: false,
  logsPermanentError: true,
  describeLoss: (cause) => `the term has ended: ${cause} (leadership lost)`,
};

export class Candidate implements Election {
  readonly done: Promise<void>;
  readonly #dispatcher: Dispatcher;
  readonly #locks: Locks;
  readonly #name: string;
  readonly #options: LockOptions;
  readonly #lead: Work<unknown>;
  readonly #role: Role;
  readonly #closing = new AbortController();
  readonly #began = monotonic();
  /** The lock of the current term, until its release has finished. */
  #term: HeldLock | undefined;
  /** When the running acquire began. */
  #waitingSince: number | undefined;
  #warnedOfEnd = false;
  #wasElected = false;
  #ended = false;

  constructor(
    dispatcher: Dispatcher,
    locks: Locks,
    name: string,
    options: CampaignOptions,
    lead: Work<unknown>,
    role = LEADER,
  ) {
    this.#dispatcher = dispatcher;
    this.#locks = locks;
    this.#name = name;
    this.#options = { ...options, signal: this.#closing.signal };
    this.#lead = lead;
    this.#role = role;
    // The caller does not wait for the campaign, so its locks are not part of a deadlock.
    this.done = runOutsideLocks(() => this.#run());
    this.done.catch(() => {}); // a caller need not observe the result
  }

  readonly isLeader = (): boolean => {
    return this.#term !== undefined && !this.#term.signal.aborted;
  };

  readonly close = async (): Promise<void> => {
    this.withdraw("the election was closed");

    const calledByLead = enclosing().some(({ lock }) => lock === this.#term);
    if (calledByLead) return;
    await this.#dispatcher.waitFor(() => this.#ended, CLOSE_WAIT);
    if (this.#term) this.#warn("the leader's function has not stopped in time, and keeps the lock until it ends");
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Ends the campaign without waiting for it. A running `lead` is notified with this reason. */
  withdraw(reason: string): void {
    this.#closing.abort();
    if (this.#term?.held) stop(this.#term, reason);
  }

  /** Returns for how many milliseconds the running acquire has waited, or 0 if there is none. */
  waitTime(): number {
    return this.#waitingSince === undefined ? 0 : monotonic() - this.#waitingSince;
  }

  get #closed(): boolean {
    return this.#closing.signal.aborted || this.#dispatcher.closed;
  }

  async #run(): Promise<void> {
    try {
      while (!this.#closed) {
        const nextStart = monotonic() + MIN_INTERVAL;
        await this.#campaignOnce();
        const pause = nextStart - monotonic();
        if (pause > 0) await this.#dispatcher.sleep(pause, this.#closing.signal);
      }
    } catch (error) {
      if (this.#role.logsPermanentError) this.#warn(`the campaign has ended: ${messageOf(error)}`);
      throw error;
    } finally {
      this.#ended = true;
      this.#dispatcher.wake();
    }
  }

  /** Waits for the lock and runs one term. It rejects only if the acquire has failed permanently. */
  async #campaignOnce(): Promise<void> {
    this.#waitingSince = monotonic();
    try {
      await this.#locks.run(this.#name, this.#options, (lock) => this.#runTerm(lock));
    } catch (error) {
      if (this.#closed) return;
      if (this.#term) this.#warnOfEnd(error);
      else if (this.#isPermanent(error)) throw error;
      else this.#warn(`retrying: ${messageOf(error)}`);
    } finally {
      this.#waitingSince = undefined;
      this.#term = undefined;
    }
  }

  async #runTerm(lock: HeldLock): Promise<void> {
    this.#waitingSince = undefined;
    if (this.#closed) return;
    this.#term = lock;
    this.#wasElected = true;
    this.#watchForLoss(lock);
    try {
      await this.#lead.call(undefined, lock);
    } catch (error) {
      // Libraries replace the signal's reason with their own errors, so only the lock shows a loss. Its release reports it.
      const isExpected = lock.loss() !== undefined && isCancellation(error);
      if (!isExpected) this.#warnOfFailure(error);
    }
  }

  /** Warns as soon as the lock is lost, because a `lead` that ignores its signal may never return. */
  #watchForLoss(lock: HeldLock): void {
    this.#warnedOfEnd = false;
    const warnIfLost = () => {
      const loss = lock.loss();
      if (loss && !this.#closed) this.#warnOfEnd(loss);
    };
    lock.signal.addEventListener("abort", warnIfLost);
    warnIfLost(); // the signal may have aborted already
  }

  #isPermanent(error: unknown): boolean {
    if (error instanceof UnauthenticatedError) {
      // Credentials that have worked may be in the middle of a rotation.
      const isProven = this.#role.hasProvenCredentials || this.#wasElected;
      const haveWorked = isProven || monotonic() - this.#began >= PROBATION;
      return !haveWorked;
    }
    return error instanceof InvalidRequestError || error instanceof DeniedError;
  }

  /** Reports why the current term has ended, at most once. */
  #warnOfEnd(error: unknown): void {
    if (this.#warnedOfEnd) return;
    this.#warnedOfEnd = true;
    this.#warn(this.#role.describeLoss(messageOf(error)));
  }

  /** Reports any value that `lead` throws. It omits an error's other fields, which may contain credentials. */
  #warnOfFailure(error: unknown): void {
    const { message, stack }: Partial<Error> = Object(error);
    const description = typeof message === "string" ? message : inspect(error);
    this.#warn(`${this.#role.work} has failed: ${description}`, stack);
  }

  #warn(event: string, detail?: string): void {
    const message = `${this.#role.subject} ${JSON.stringify(this.#name)}: ${event}`;
    process.emitWarning(message, { type: "SemaWarning", detail });
  }
}

/** Reports whether an error is a common form of an aborted signal. Any other may be a failed cleanup, and is logged. */
function isCancellation(error: unknown): boolean {
  if (error instanceof AggregateError) return error.errors.every(isCancellation);
  const { name, cause }: Partial<Error> = Object(error);
  if (name === "AbortError" || name === "CanceledError") return true;
  return isNotification(error) || isNotification(cause);
}

/** A stale token is also a `LockLostError`, but it means that the database has rejected a write. */
function isNotification(error: unknown): boolean {
  return error instanceof LockLostError && !(error instanceof StaleTokenError);
}
