// A long wait gets no response that could show that its node hangs or has lost the leader, so it needs signs of life.
// Heartbeats come from the node that has the wait. Probes replace them, but a load balancer may send those elsewhere.
// See "Detecting a waiter's failed node" in docs/internals/client-policy.md. The Python client has the same rule.

import { monotonic } from "../clock.js";
import type { Call } from "./call.js";
import { Failure } from "./failure.js";
import type { Probes } from "./probes.js";
import {
  FIRST_HEARTBEAT_AFTER,
  HEARTBEAT_INTERVAL,
  HEARTBEAT_LEAD,
  MAX_SILENCE,
  MAX_WAIT_PER_REQUEST,
  WAITER_SWITCH_TIME,
} from "./timeouts.js";
import type { Try } from "./try.js";

/** Makes a try fail if the signs of life of its node are late. The caller must close it. */
export class LongWait {
  readonly lockName: string;
  readonly #try: Try;
  readonly #probes: Probes;
  readonly #expectsHeartbeats: boolean;
  readonly #silentAt: Call["silentAt"];
  #heartbeats = 0;
  #lastHeartbeat = Number.NEGATIVE_INFINITY;
  /** A heartbeat has arrived ahead of the result, so no proxy buffers the response. */
  #isStreamed = false;
  #lostLeader = false;
  #lateTimer: NodeJS.Timeout | undefined;
  #leadTimer: NodeJS.Timeout | undefined;

  constructor(started: Try, call: Call, probes: Probes) {
    const { node, began } = started;
    this.lockName = call.lockName ?? "";
    this.#silentAt = call.silentAt;
    this.#try = started;
    this.#probes = probes;
    this.#expectsHeartbeats = node.heartbeats.trusted;
    started.toleratesDelay = began - node.lastLateWait < MAX_WAIT_PER_REQUEST;
    if (!this.#expectsHeartbeats) probes.add(this);
    this.#lateTimer = setTimeout(() => this.#check(), WAITER_SWITCH_TIME);
  }

  noteHeartbeat(hasLeader: boolean): void {
    this.#heartbeats++;
    this.#lastHeartbeat = monotonic();
    if (!hasLeader) this.#lostLeader = true;
    if (this.#heartbeats === 1) this.#noteFirstHeartbeat();
    // A buffering proxy delivers old heartbeats just before the result, and those must not cause a repeat.
    if (this.#isStreamed) this.#check();
  }

  /** Records that a probe has found the node without a leader. */
  noteNoLeader(): void {
    this.#lostLeader = true;
    this.#check();
  }

  /** Records a node's result, which may be an error. */
  noteResult(): void {
    const heartbeatWasDue = monotonic() - this.#start > HEARTBEAT_INTERVAL;
    if (heartbeatWasDue && !this.#isStreamed) this.#try.node.heartbeats.lose();
  }

  close(): void {
    this.#probes.delete(this);
    clearTimeout(this.#lateTimer);
    clearTimeout(this.#leadTimer);
  }

  get #start(): number {
    return this.#try.sentAt ?? this.#try.began;
  }

  #noteFirstHeartbeat(): void {
    const { heartbeats: trust, latency } = this.#try.node;
    const elapsed = monotonic() - this.#start;
    if (elapsed > WAITER_SWITCH_TIME) {
      trust.lose(); // otherwise every wait at a slow endpoint would be repeated
      latency.record(elapsed - FIRST_HEARTBEAT_AFTER);
    }
    this.#silentAt?.delete(this.#try.node);
    this.#probes.delete(this);
    this.#leadTimer = setTimeout(() => {
      this.#isStreamed = true;
      trust.gain();
      this.#check();
    }, HEARTBEAT_LEAD);
  }

  /** One silent wait suggests a frozen node. A second in a row suggests a proxy that withholds heartbeats. */
  #noteMissingHeartbeat(): void {
    const { node } = this.#try;
    if (this.#silentAt?.delete(node)) node.heartbeats.lose();
    else this.#silentAt?.add(node);
  }

  /** Returns the time at which the try is late. */
  #lateAt(): number {
    const { node, sent, toleratesDelay } = this.#try;
    const earliest = this.#start + WAITER_SWITCH_TIME;
    const extended = this.#start + node.latency.extend(WAITER_SWITCH_TIME);
    const afterSilence = (lastSignOfLife: number) => Math.max(earliest, lastSignOfLife + MAX_SILENCE);

    if (this.#lostLeader) return earliest; // leaving at once would not help if no node has a leader
    if (this.#heartbeats > 0) return afterSilence(this.#heartbeatTime());
    const isSlowToConnect = toleratesDelay && !sent;
    if (this.#expectsHeartbeats) return isSlowToConnect ? extended : earliest;

    const lateByProbes = afterSilence(this.#probeTime());
    const awaitsFirstSign = !sent || this.#probes.lastReturned < this.#start;
    if (toleratesDelay && awaitsFirstSign) return Math.max(extended, lateByProbes);
    return lateByProbes;
  }

  /** Returns the time of the last heartbeat. It counts from when it was sent, or a delay would hide a freeze. */
  #heartbeatTime(): number {
    if (this.#try.toleratesDelay) return this.#lastHeartbeat;
    const scheduled = this.#start + FIRST_HEARTBEAT_AFTER + (this.#heartbeats - 1) * HEARTBEAT_INTERVAL;
    return Math.min(scheduled, this.#lastHeartbeat);
  }

  /** Like `heartbeatTime`, for the last successful probe. */
  #probeTime(): number {
    return this.#try.toleratesDelay ? this.#probes.lastReturned : this.#probes.lastSent;
  }

  #check(): void {
    clearTimeout(this.#lateTimer);
    if (this.#try.failure) return;
    const lateAt = this.#lateAt();
    const now = monotonic();
    if (now < lateAt) {
      // The limit can shrink when the request is sent.
      const time = this.#try.sent ? lateAt - now : Math.min(lateAt - now, WAITER_SWITCH_TIME);
      this.#lateTimer = setTimeout(() => this.#check(), Math.ceil(time));
      return;
    }
    this.#try.node.lastLateWait = now;
    if (this.#expectsHeartbeats && this.#heartbeats === 0) this.#noteMissingHeartbeat();
    this.#try.fail(new Failure("the node does not respond, or cannot reach a leader"));
  }
}
