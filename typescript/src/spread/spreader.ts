/// <reference lib="esnext.disposable" preserve="true" />

import { once } from "node:events";
import { clearInterval, setInterval } from "node:timers";
import { monotonic } from "../clock.js";
import type { Dispatcher } from "../dispatcher.js";
import { Candidate, CLOSE_WAIT, type Role } from "../election.js";
import { DeniedError, InvalidRequestError, messageOf } from "../errors.js";
import type { AcquiredLock, Lock } from "../lock.js";
import type { Locks } from "../locks.js";
import { enclosing, runOutsideLocks } from "../nesting.js";
import type { Reads } from "../reads.js";
import { shardName } from "./assignment.js";
import { GroupView } from "./group.js";
import type { Plan } from "./plan.js";
import { awaitCrashed } from "./restart.js";
import { describe, LongWaits, warn } from "./warnings.js";

/** The time between two rounds of a worker. */
const INTERVAL = 1000;
/**
 * The number of holders that one read returns. The group is a semaphore and not a shared lock, because only a permit limit
 * makes the cluster evict dead workers.
 */
const MAX_WORKERS = 100;

const MEMBER: Role = {
  subject: "worker",
  work: "the membership",
  hasProvenCredentials: false,
  logsPermanentError: false,
  describeLoss: (cause) => `the membership was lost, joining again: ${cause}`,
};

const SHARD: Role = {
  subject: "shard",
  work: "the work",
  hasProvenCredentials: true,
  logsPermanentError: false,
  describeLoss: (cause) => `lock lost: ${cause}`,
};

/** The function that `spread` runs while it holds the lock of a shard. */
export type ShardWork = (shard: string, lock: AcquiredLock) => unknown;

/** One of the workers among which `spread` divides shards. It keeps the process alive, and its members can be destructured. */
export interface ShardWorker extends AsyncDisposable {
  /**
   * Leaves the group, and aborts the signals of all shards. Each lock is renewed until its `work` has ended. The call waits
   * up to 20 s for all releases, unless it is made inside `work`. The client stays usable.
   */
  readonly close: () => Promise<void>;
  /**
   * Resolves when all work has ended after a `close` of the worker or its client. It rejects instead if a request has failed
   * permanently, as for a missing permission. That also emits a `SemaWarning`, and is never an unhandled rejection.
   */
  readonly done: Promise<void>;
}

/**
 * Follows the members of a group, and campaigns for each shard of its share. Exclusion depends only on the shards' locks, so
 * workers that disagree on the members only delay a handover.
 */
export class Spreader implements ShardWorker {
  readonly done: Promise<void>;
  readonly #dispatcher: Dispatcher;
  readonly #locks: Locks;
  readonly #reads: Reads;
  readonly #plan: Plan;
  readonly #work: ShardWork;
  readonly #closing = new AbortController();
  readonly #longWaits: LongWaits;
  /** The candidates by shard. One that has withdrawn stays until its work has returned, which prevents a second call. */
  readonly #candidates = new Map<string, Candidate>();
  /** The locks that `work` has received. */
  readonly #shardLocks = new WeakSet<Lock>();
  /** It is undefined until the worker starts to join. */
  #membership: Candidate | undefined;
  /** Each join replaces the view. */
  #view: GroupView | undefined;
  #warnedOfReadAt = Number.NEGATIVE_INFINITY;
  #failure: unknown;
  #ended = false;

  constructor(dispatcher: Dispatcher, locks: Locks, reads: Reads, plan: Plan, work: ShardWork) {
    this.#dispatcher = dispatcher;
    this.#locks = locks;
    this.#reads = reads;
    this.#plan = plan;
    this.#work = work;
    this.#longWaits = new LongWaits(reads, plan);
    this.done = runOutsideLocks(() => this.#run());
    this.done.catch(() => {}); // a caller need not observe the result
  }

  readonly close = async (): Promise<void> => {
    this.#stop("the worker was closed");
    const calledByWork = enclosing().some(({ lock }) => this.#shardLocks.has(lock));
    if (calledByWork) return;
    await this.#dispatcher.waitFor(() => this.#ended, CLOSE_WAIT);
    if (this.#candidates.size > 0) this.#warn("some work has not stopped in time, and keeps its shard until it ends");
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #closed(): boolean {
    return this.#closing.signal.aborted || this.#dispatcher.closed;
  }

  async #run(): Promise<void> {
    const fail = (error: unknown) => this.#fail(error);
    await Promise.all([this.#serve().catch(fail), this.#watchEventLoop().catch(fail)]);
    const candidates = [this.#membership, ...this.#candidates.values()];
    await Promise.allSettled(candidates.map((candidate) => candidate?.done));
    this.#ended = true;
    this.#dispatcher.wake();
    if (this.#failure) throw this.#failure;
  }

  /**
   * The worker thread renews the membership while the event loop is blocked, so no other worker takes over. Leaving the
   * group instead would move a shard during each long step, which then never finishes.
   */
  #watchEventLoop(): Promise<void> {
    const text = describe(this.#plan.name, "its event loop is blocked, which stops its shards");
    return this.#dispatcher.warnWhileBlocked(text, this.#plan.ttl, this.#closing.signal);
  }

  /** Joins the group, and repeats the rounds until the worker is closed. */
  async #serve(): Promise<void> {
    const { signal } = this.#closing;
    await awaitCrashed(this.#dispatcher, this.#reads, this.#plan, signal);
    if (this.#closed) return;
    this.#startMembership();
    while (!this.#closed) {
      if (this.#membership?.isLeader()) await this.#view?.update(signal).catch((error) => this.#readFailed(error));
      if (this.#closed) return;
      this.#startCampaigns();
      await this.#handOver().catch((error) => this.#readFailed(error));
      await this.#longWaits.check(this.#waitTimes(), signal).catch((error) => this.#readFailed(error));
      await this.#dispatcher.sleep(INTERVAL, signal);
    }
  }

  #startMembership(): void {
    const { membership, member, ttl, group } = this.#plan;
    const options = { owner: member, ttl, also: [{ name: group, permits: MAX_WORKERS }] };
    const join = (lock: Lock) => this.#join(lock);
    this.#membership = new Candidate(this.#dispatcher, this.#locks, membership, options, join, MEMBER);
    this.#membership.done.catch((error) => this.#fail(error));
  }

  /** Keeps the worker in its group until the membership is lost or withdrawn. */
  async #join({ signal }: Lock): Promise<void> {
    this.#view = new GroupView(this.#dispatcher, this.#reads, this.#plan);
    if (!signal.aborted) await once(signal, "abort");
  }

  /** Returns the shards that are assigned to this worker. It has none while it is not a member. */
  #share(): Set<string> {
    if (!this.#membership?.isLeader()) return new Set();
    return new Set(this.#plan.shards.filter((shard) => this.#view?.isAssigned(shard)));
  }

  /** Returns how long the worker has waited for each shard of its share, by lock name. */
  #waitTimes(): Map<string, number> {
    const times = new Map<string, number>();
    for (const shard of this.#share()) {
      times.set(shardName(this.#plan.name, shard), this.#candidates.get(shard)?.waitTime() ?? 0);
    }
    return times;
  }

  #startCampaigns(): void {
    const { name, options } = this.#plan;
    for (const shard of this.#share()) {
      if (this.#candidates.has(shard)) continue;
      const work = (lock: AcquiredLock) => this.#callWork(shard, lock);
      const candidate = new Candidate(this.#dispatcher, this.#locks, shardName(name, shard), options, work, SHARD);
      this.#candidates.set(shard, candidate);
      void candidate.done.catch((error) => this.#fail(error)).then(() => this.#candidates.delete(shard));
    }
  }

  /** Ends the campaigns outside the share. Work that is running continues until a successor waits for its shard. */
  async #handOver(): Promise<void> {
    const reason = "the shard moves to another worker";
    const share = this.#share();
    const working = new Map<string, Candidate>();
    for (const [shard, candidate] of this.#candidates) {
      if (share.has(shard)) continue;
      if (candidate.isLeader()) working.set(shard, candidate);
      else candidate.withdraw(reason);
    }
    for (const [shard, candidate] of working) {
      const { waiting } = await this.#reads.get(shardName(this.#plan.name, shard), { signal: this.#closing.signal });
      if (waiting > 0) candidate.withdraw(reason);
    }
  }

  /** Runs the work, and warns for each TTL that passes between the abort of its signal and its end. */
  async #callWork(shard: string, lock: AcquiredLock): Promise<void> {
    const { name, signal } = lock;
    const text = `shard ${JSON.stringify(name)}: the work has not stopped`;
    let timer: NodeJS.Timeout | undefined;
    const startWarnings = () => {
      // A timer of the worker thread would keep the process alive after its client has closed.
      timer = setInterval(() => process.emitWarning(text, "SemaWarning"), this.#plan.ttl).unref();
    };
    if (signal.aborted) startWarnings();
    else signal.addEventListener("abort", startWarnings);
    this.#shardLocks.add(lock);
    try {
      await this.#work.call(undefined, shard, lock);
    } finally {
      signal.removeEventListener("abort", startWarnings);
      clearInterval(timer);
    }
  }

  #readFailed(error: unknown): void {
    if (this.#closed) return;
    if (error instanceof DeniedError || error instanceof InvalidRequestError) {
      this.#fail(error); // the other workers would otherwise count on this one forever
    } else if (monotonic() - this.#warnedOfReadAt >= this.#plan.ttl) {
      this.#warnedOfReadAt = monotonic();
      this.#warn(`a read has failed, keeping the current shards: ${messageOf(error)}`);
    }
  }

  /** Ends the worker with an error, unless it is already ending. */
  #fail(error: unknown): void {
    if (this.#closed) return;
    this.#failure = error;
    this.#warn(`the worker has ended: ${messageOf(error)}`);
    this.#stop("the worker has ended with an error");
  }

  /** Leaves the group before the work has stopped, so that the successors can already queue. */
  #stop(reason: string): void {
    if (this.#closing.signal.aborted) return;
    this.#closing.abort();
    this.#membership?.withdraw(reason);
    for (const candidate of this.#candidates.values()) candidate.withdraw(reason);
  }

  #warn(event: string): void {
    warn(this.#plan.name, event);
  }
}
