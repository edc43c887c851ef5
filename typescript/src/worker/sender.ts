// Decides when each try of a call starts. A late try is followed by another and stays open: the first result counts.

import { monotonic } from "../clock.js";
import { LockRevokedError, messageOf, NotHeldError, OutcomeUnknownError, SemaError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { Failure, TIMED_OUT } from "./failure.js";
import type { Try } from "./nodes.js";
import { Backoff, Tries } from "./retry.js";
import { pause, Scope, sleep } from "./sync.js";
import * as timeouts from "./timeouts.js";

/** The limits on late tries. A renewal reaches the one for a call only after its TTL, and is exempt from the other. */
const MAX_LATE_PER_CALL = 16;
const MAX_LATE = 128;

/** Sends one call. */
export class Sender {
  readonly #cluster: Cluster;
  readonly #call: Call;
  readonly #tries: Tries;
  /** It is canceled once the call has a result or is canceled. */
  readonly #scope = new Scope();
  /** The tries without a result, each with the timer that closes it if it is late. */
  readonly #open = new Map<Try, NodeJS.Timeout | undefined>();
  #result: { body: Fields } | { error: unknown } | undefined;

  constructor(cluster: Cluster, call: Call) {
    this.#cluster = cluster;
    this.#call = call;
    this.#tries = call.tries ?? new Tries(cluster.nodes);
  }

  async run(): Promise<Fields> {
    const { scope, deadline, maybeApplied: isRetry } = this.#call;
    scope.check();
    scope.interrupt = () => this.#scope.cancel();
    try {
      while (!this.#scope.canceled && monotonic() < deadline) await this.#next();
    } catch (error) {
      if (!this.#scope.canceled) this.#result = { error };
    }
    for (const open of this.#open.keys()) this.#abandon(open);
    if (!this.#result) {
      scope.check();
      throw this.#tries.error(this.#call);
    }
    if (this.#tries.any) this.#cluster.budget.earn();
    if ("body" in this.#result) return this.#result.body;
    throw isRetry ? this.#result.error : afterRetry(this.#result.error, this.#call);
  }

  /** Makes one try, and returns when the call has a result or the next try is due. */
  async #next(): Promise<void> {
    const [cluster, call, tries, scope] = [this.#cluster, this.#call, this.#tries, this.#scope];
    await cluster.transport.credentials.refresh(call.deadline);
    scope.check();
    const route = call.fast && !tries.any ? cluster.streams.route(call) : undefined;
    let current = route && this.#track(cluster.tryOnStream(route, call));
    const lane = route?.preferred ? undefined : call.lane;
    if (lane && !(await lane.enter(call.deadline, scope))) return;
    try {
      // A stream may have opened while the call waited for a connection.
      if (lane && !route && call.fast && !tries.any && cluster.streams.route(call)) return;
      if (!route?.preferred) {
        const node = await cluster.nodes.pick(tries.failed);
        scope.check();
        for (const open of this.#open.keys()) this.#noteEffect(open.sent());
        current = node && this.#track(cluster.tryOverHttp(node, call, tries.any));
        if (current) cluster.scout.watch(current);
      }
      if (current) await this.#awaitSwitch(current);
    } finally {
      lane?.leave();
    }
    if (!scope.canceled) await this.#pauseAfter(current);
  }

  async #awaitSwitch(current: Try): Promise<void> {
    while (!this.#scope.canceled && !current.failure) {
      const due = Math.min(this.#switchAt(current), this.#call.deadline);
      if (monotonic() >= due) return;
      await pause(due, this.#scope, (wake) => {
        current.wake = wake;
      });
    }
  }

  /** Returns the time at which a try is late. It leaves another try time before the deadline. */
  #switchAt({ node, began, wait, sent, downloading }: Try): number {
    const { switchTime, deadline, waits, exempt } = this.#call;
    if (switchTime) return began + switchTime;
    if (downloading) return deadline;
    const due = began + (sent() ? wait : 0);
    const limit = Math.min(timeouts.SWITCH_TIME, Math.max(timeouts.MIN_SWITCH_TIME, (deadline - due) / 2));
    if (exempt) return due + limit;
    // A new waiter may have a position already, so it stays only while the node responds to other calls.
    const silent = waits ? node.latency.lastResponse + timeouts.SWITCH_TIME : deadline;
    return Math.max(due + limit, Math.min(due + node.latency.extend(limit), deadline - limit, silent));
  }

  async #pauseAfter(last: Try | undefined): Promise<void> {
    const [call, tries, now] = [this.#call, this.#tries, monotonic()];
    const { node, began = now, failure = new Failure(TIMED_OUT) } = last ?? {};
    if (Math.min(now, call.waitUntil ?? 0) - began > timeouts.MAX_PAUSE) tries.backoff = new Backoff();
    let time = tries.note(node, failure, call.waits ? timeouts.MAX_PAUSE : timeouts.MAX_RETRY_AFTER, began);
    time = last && this.#open.has(last) ? 0 : Math.min(time, call.deadline - now);
    for (const [open, timer] of this.#open) if (!timer) this.#leaveOpen(open);
    if (!call.exempt && !(call.waits && (call.maybeApplied || last?.sent()))) {
      return await this.#cluster.budget.sleep(time, call.deadline, this.#scope, call.urgent);
    }
    // Holders and waiters pause only before they return to a node, unless the whole cluster is overloaded.
    const since = failure.fault === "cluster" || !node ? now : tries.roundBegan;
    await sleep(Math.min(time, since + (call.switchTime ?? timeouts.SWITCH_TIME) - now), this.#scope);
  }

  #leaveOpen(late: Try): void {
    const { switchTime, lane } = this.#call;
    const { lateTries, transport } = this.#cluster;
    this.#call.waitUntil = 0; // open waits of one attempt keep superseding each other, so the next ones are short
    late.suspect?.();
    transport.discardIdle(late.node);
    // Waiters with a reserved connection are limited in number, so each may keep one try.
    const fits = switchTime || lateTries.size < MAX_LATE || (!lane && this.#open.size === 1);
    const lifetime = fits && this.#open.size <= MAX_LATE_PER_CALL ? late.wait + timeouts.TRY_TIME : 0;
    const timer = setTimeout(() => this.#abandon(late), Math.max(0, late.began + lifetime - monotonic()));
    this.#open.set(late, timer);
    if (!switchTime) lateTries.add(late);
  }

  #track(started: Try): Try {
    this.#open.set(started, undefined);
    started.response.then(
      (body) => {
        if (this.#result || !this.#forget(started)) return;
        this.#cluster.nodes.preferred = started.leader ?? started.node;
        this.#result = { body };
        this.#scope.cancel();
      },
      (error) => this.#result || (this.#forget(started) && this.#fail(started, error)),
    );
    return started;
  }

  #fail(failed: Try, error: unknown): void {
    // Another node may accept what this one rejects, and so may the open tries of a renewal.
    if (error instanceof Failure || (this.#call.switchTime && this.#open.size > 0 && !isConclusive(error))) {
      failed.failure = error instanceof Failure ? error : new Failure(messageOf(error));
      this.#noteEffect(failed.failure.maybeApplied);
      failed.wake?.();
    } else {
      if (this.#call.exempt && !isConclusive(error)) this.#cluster.nodes.avoid(failed.node);
      this.#result = { error };
      this.#scope.cancel();
    }
  }

  #abandon(open: Try): void {
    this.#forget(open);
    this.#noteEffect(open.sent());
    open.abort();
  }

  /** Reports whether the try was still open. */
  #forget(open: Try): boolean {
    clearTimeout(this.#open.get(open));
    this.#cluster.lateTries.delete(open);
    return this.#open.delete(open);
  }

  #noteEffect(possible: boolean): void {
    this.#call.maybeApplied ||= possible && this.#call.method === "POST";
  }
}

const isConclusive = (error: unknown) => error instanceof NotHeldError || error instanceof LockRevokedError;

/** A rejected try does not prove that another try had no effect. */
function afterRetry(error: unknown, { maybeApplied, lockName }: Call): unknown {
  if (!maybeApplied || isConclusive(error) || !(error instanceof SemaError)) return error;
  const message = `an earlier try may have taken effect, and the retry failed: ${error.message}`;
  return new OutcomeUnknownError(message, { lockName });
}
