// Decides when each try of a call starts. Every node accepts every call, so a failed try moves on to the next node.
// A late try is followed by another and stays open: the first result counts.

import { monotonic } from "../clock.js";
import {
  LockRevokedError,
  messageOf,
  NotHeldError,
  OutcomeUnknownError,
  SemaError,
  UnauthenticatedError,
} from "../errors.js";
import type { Fields } from "../protocol.js";
import { type Call, keepsLockOrPosition } from "./call.js";
import type { Cluster } from "./cluster.js";
import { Failure, rejectionFailure, rejectsCaller, TIMED_OUT } from "./failure.js";
import { HttpTry } from "./http-try.js";
import { Backoff, Tries } from "./retry.js";
import type { Stream } from "./stream.js";
import { StreamTry } from "./stream-try.js";
import type { Route } from "./streams.js";
import { pause, Scope, sleep } from "./sync.js";
import { MAX_PAUSE, MAX_RETRY_AFTER, MAX_TRY_TIME, MIN_SWITCH_TIME, SWITCH_TIME } from "./timeouts.js";
import type { Try } from "./try.js";

/** The limits on late tries. A renewal reaches the one for a call only after its TTL, and is exempt from the other. */
const MAX_LATE_PER_CALL = 16;
const MAX_LATE = 128;
/** How often a rejected release is tried for each address, which may be a load balancer. */
const RELEASE_TRIES = 4;

type Result = { body: Fields } | { error: unknown };

/** Sends one call. */
export class Sender {
  readonly #cluster: Cluster;
  readonly #call: Call;
  /** Most calls have no failure, so `#tries` creates this when it is needed. */
  #failures: Tries | undefined;
  /** It is canceled once the call has a result or is canceled. */
  readonly #scope = new Scope();
  /** The tries without a result, each with the timer that closes it if it is late. */
  readonly #open = new Map<Try, NodeJS.Timeout | undefined>();
  /** The streams that a renewal has tried. */
  #usedStreams: Set<Stream> | undefined;
  #rejections = 0;
  #result: Result | undefined;

  constructor(cluster: Cluster, call: Call) {
    this.#cluster = cluster;
    this.#call = call;
    this.#failures = call.tries;
  }

  get #tries(): Tries {
    this.#failures ??= new Tries(this.#cluster.nodes);
    return this.#failures;
  }

  get #hasFailed(): boolean {
    return this.#failures?.any === true;
  }

  get #isScheduledRenewal(): boolean {
    return this.#call.kind === "scheduled renewal";
  }

  async run(): Promise<Fields> {
    const { scope, deadline, maybeApplied: isRetry } = this.#call;
    const { credentials } = this.#cluster.transport;
    scope.check();
    scope.interrupt = () => this.#scope.cancel();
    try {
      while (!this.#scope.canceled && monotonic() < deadline) {
        if (credentials.needsRefresh) {
          await credentials.refresh(deadline);
          this.#scope.check();
        }
        await this.#next();
      }
    } catch (error) {
      if (!this.#scope.canceled) this.#result = { error };
    }
    if (this.#open.size > 0) {
      for (const open of this.#open.keys()) this.#abandon(open);
    }

    if (!this.#result) {
      scope.check();
      throw this.#tries.error(this.#call);
    }
    if (this.#hasFailed) this.#cluster.budget.earn();
    if ("body" in this.#result) return this.#result.body;
    throw isRetry ? this.#result.error : afterRetry(this.#result.error, this.#call);
  }

  /** Makes one try, and returns when the call has a result or the next try is due. */
  #next(): Promise<void> {
    const route = this.#route();
    if (route?.preferred) return this.#tryOnStream(route);
    // A suspected stream gets the request too. That try stays open, but the one over HTTP decides when the next is due.
    if (route) this.#startOnStream(route);
    return this.#tryOverHttp();
  }

  async #tryOnStream(route: Route): Promise<void> {
    const started = this.#startOnStream(route);
    await this.#awaitSwitch(started);
    if (!this.#scope.canceled) await this.#pauseAfter(started);
  }

  /** Returns without a try if the call gets no connection in time, or if a stream opens while it waits for one. */
  async #tryOverHttp(): Promise<void> {
    const { lane, deadline } = this.#call;
    const usesLane = lane !== "reserved";
    if (usesLane) {
      const entered = await lane.enter(deadline, this.#scope);
      if (!entered) return;
    }
    let started: Try | undefined;
    try {
      if (this.#isScheduledRenewal) await this.#cluster.turns.httpRenewals.wait(this.#scope);
      if (usesLane && this.#canUseStream()) return;
      started = await this.#startOverHttp();
      await this.#awaitSwitch(started);
    } finally {
      if (usesLane) lane.leave();
    }
    if (!this.#scope.canceled) await this.#pauseAfter(started);
  }

  #canUseStream(): boolean {
    return this.#route() !== undefined;
  }

  /** Returns the route for the next try, if that can use a stream. */
  #route(): Route | undefined {
    if (!this.#call.mayStream) return undefined;
    if (this.#failures?.callerRejected) return undefined; // a rejection would end the stream for all calls
    const { streams, nodes } = this.#cluster;
    let route: Route | undefined;
    if (!this.#hasFailed) route = streams.route(this.#call);
    // After a failover, the HTTP connections could not carry the retries of thousands of renewals in time.
    else if (this.#isScheduledRenewal) route = streams.route(this.#call, nodes.next(this.#tries.failed));
    const isUsed = route && this.#usedStreams?.has(route.stream);
    return isUsed ? undefined : route;
  }

  #startOnStream(route: Route): Try {
    if (this.#isScheduledRenewal) {
      this.#usedStreams ??= new Set();
      this.#usedStreams.add(route.stream);
    }
    return this.#track(new StreamTry(this.#cluster.streams, route, this.#call));
  }

  /** Resolves with undefined if no node has an address. */
  async #startOverHttp(): Promise<Try | undefined> {
    const cluster = this.#cluster;
    const node = await cluster.nodes.pick(this.#tries.failed);
    this.#scope.check();
    for (const open of this.#open.keys()) this.#noteEffect(open.sent);
    if (!node) return undefined;
    const started = new HttpTry(cluster, node, this.#call, { isRetry: this.#hasFailed });
    cluster.scout.watch(started);
    return this.#track(started);
  }

  /** Returns when the call has a result, or when the try has failed or is late. */
  async #awaitSwitch(current: Try | undefined): Promise<void> {
    while (current && !current.failure && !this.#scope.canceled) {
      const lateAt = Math.min(this.#lateAt(current), this.#call.deadline);
      if (monotonic() >= lateAt) return;
      await pause(lateAt, this.#scope, (wake) => {
        current.wake = wake;
      });
    }
  }

  /** Returns the time at which a try is late. It leaves another try time before the deadline. */
  #lateAt({ node, began, wait, sent, downloading, toleratesDelay }: Try): number {
    const { switchTime = SWITCH_TIME, deadline, waits } = this.#call;
    if (this.#isScheduledRenewal) return began + switchTime;
    if (downloading) return deadline;

    const due = sent ? began + wait : began;
    const halfOfRest = (deadline - due) / 2;
    const limit = Math.min(SWITCH_TIME, Math.max(MIN_SWITCH_TIME, halfOfRest));
    const isSlowToConnect = toleratesDelay && !sent;
    if (keepsLockOrPosition(this.#call) && !isSlowToConnect) return due + limit;

    let extended = Math.min(due + node.latency.extend(limit), deadline - limit);
    // A new waiter may have a position already, so it stays only while the node responds to other calls.
    if (waits && !isSlowToConnect) extended = Math.min(extended, node.latency.lastResponse + SWITCH_TIME);
    return Math.max(due + limit, extended);
  }

  /** Records why a try had no result, and waits until the next may start. */
  async #pauseAfter(last: Try | undefined): Promise<void> {
    const call = this.#call;
    const failure = last?.failure ?? new Failure(TIMED_OUT);
    const time = this.#noteFailure(last, failure);
    for (const [open, timer] of this.#open) {
      if (!timer) this.#leaveOpen(open);
    }

    if (failure.rejection) {
      // the retry budget would only delay the error
      await sleep(time, this.#scope);
      return;
    }
    const mayBeQueued = call.maybeApplied || last?.sent;
    const mayHavePosition = call.waits && mayBeQueued;
    if (!keepsLockOrPosition(call) && !mayHavePosition) {
      await this.#cluster.budget.sleep(time, call.deadline, this.#scope, call.kind === "release");
      return;
    }
    // Holders and waiters pause only before they return to a node, unless the whole cluster is overloaded.
    const now = monotonic();
    const noNodeCanServe = failure.fault === "cluster" || !last;
    const since = noNodeCanServe ? now : this.#tries.roundBegan;
    const latest = since + (call.switchTime ?? SWITCH_TIME);
    await sleep(Math.min(time, latest - now), this.#scope);
  }

  /** Returns the backoff before the next try. */
  #noteFailure(last: Try | undefined, failure: Failure): number {
    const { waits, waitUntil = 0, deadline } = this.#call;
    const now = monotonic();
    const began = last?.began ?? now;
    const waited = Math.min(now, waitUntil) - began;
    if (waited > MAX_PAUSE) this.#tries.backoff = new Backoff();

    const time = this.#tries.note(last?.node, failure, waits ? MAX_PAUSE : MAX_RETRY_AFTER, began);
    const isLate = last && this.#open.has(last);
    return isLate ? 0 : Math.min(time, deadline - now);
  }

  /** Keeps a late try open for its response, and other calls away from connections that may hang too. */
  #leaveOpen(late: Try): void {
    this.#call.waitUntil = 0; // open waits of one attempt keep superseding each other, so the next ones are short
    late.suspect();
    late.node.pool.clear();

    const lifetime = this.#mayKeepLateTry() ? late.wait + MAX_TRY_TIME : 0;
    const left = Math.max(0, late.began + lifetime - monotonic());
    const timer = setTimeout(() => this.#abandon(late), left);
    this.#open.set(late, timer);
    if (!this.#isScheduledRenewal) this.#cluster.lateTries.add(late);
  }

  #mayKeepLateTry(): boolean {
    if (this.#open.size > MAX_LATE_PER_CALL) return false;
    if (this.#isScheduledRenewal || this.#cluster.lateTries.size < MAX_LATE) return true;
    // Waiters with a reserved connection are limited in number, so each may keep one try.
    return this.#call.lane === "reserved" && this.#open.size === 1;
  }

  #track(started: Try): Try {
    this.#open.set(started, undefined);
    started.response.then(
      (body) => this.#onSuccess(started, body),
      (error) => this.#onError(started, error),
    );
    return started;
  }

  #onSuccess(succeeded: Try, body: Fields): void {
    if (this.#result || !this.#forget(succeeded)) return;
    this.#cluster.nodes.preferred = succeeded.leader ?? succeeded.node;
    this.#finish({ body });
  }

  #onError(failed: Try, error: unknown): void {
    if (this.#result || !this.#forget(failed)) return;
    if (error instanceof Failure) {
      this.#noteEffect(error.maybeApplied);
      this.#failures?.noteLateFailure(failed.node, error);
      failed.fail(error);
      return;
    }
    const isRenewalOrRelease = this.#call.kind !== "other" && this.#call.kind !== "repeated acquire";
    if (error instanceof UnauthenticatedError && !isRenewalOrRelease) {
      this.#tries.callerRejected = true;
      failed.fail(rejectionFailure(error));
      return;
    }
    if (this.#call.kind === "other" || isConclusive(error)) this.#finish({ error });
    else this.#onRejection(failed, error);
  }

  /**
   * Handles the rejection of a call that keeps or ends a lock or a queue position. Another node may accept it, as
   * during the rollout of an access token.
   */
  #onRejection(rejected: Try, error: unknown): void {
    const { nodes } = this.#cluster;
    if (rejectsCaller(error)) this.#tries.callerRejected = true;

    const hasUntriedNode = nodes.all().some((node) => node !== rejected.node && !this.#tries.failed.has(node));
    this.#rejections++;
    const releaseTries = RELEASE_TRIES * nodes.all().length;
    const repeatsRelease = this.#call.kind === "release" && this.#rejections < releaseTries;
    const triesNextNode = rejectsCaller(error) && (hasUntriedNode || repeatsRelease);
    const awaitsOpenTry = this.#isScheduledRenewal && this.#open.size > 0;
    if (triesNextNode || awaitsOpenTry) {
      rejected.fail(new Failure(messageOf(error), { maybeApplied: false }));
      return;
    }
    if (keepsLockOrPosition(this.#call)) nodes.avoid(rejected.node);
    this.#finish({ error });
  }

  #finish(result: Result): void {
    this.#result = result;
    this.#scope.cancel();
  }

  #abandon(open: Try): void {
    this.#forget(open);
    this.#noteEffect(open.sent);
    open.abort();
  }

  /** Reports whether the try was still open. */
  #forget(open: Try): boolean {
    clearTimeout(this.#open.get(open));
    this.#cluster.lateTries.delete(open);
    return this.#open.delete(open);
  }

  #noteEffect(possible: boolean): void {
    if (possible && this.#call.method === "POST") this.#call.maybeApplied = true;
  }
}

/** Reports whether an error is a decision of the cluster, which every node would return. */
function isConclusive(error: unknown): boolean {
  return error instanceof NotHeldError || error instanceof LockRevokedError;
}

/** A rejected try does not prove that another try had no effect. */
function afterRetry(error: unknown, { maybeApplied, lockName }: Call): unknown {
  if (!maybeApplied || isConclusive(error) || !(error instanceof SemaError)) return error;
  const message = `an earlier try may have taken effect, and the retry failed: ${error.message}`;
  return new OutcomeUnknownError(message, { lockName });
}
