import { monotonic, recentLeaseTime } from "../clock.js";
import { LockRevokedError, messageOf, NotHeldError } from "../errors.js";
import { Lease, leaseDuration } from "../lease.js";
import type { Acquired } from "./acquire.js";
import { CALL_TIME } from "./cluster.js";
import { jitter } from "./retry.js";
import type { Hold, Session } from "./session.js";
import { pause, Scope, sleep } from "./sync.js";

const MAX_RETRY_PAUSE = 5000;
/** Renewals start up to this much early, so that many of them share a message. */
const MAX_ADVANCE = 100;
/** Timers stop during a suspension, so the clocks are compared this often. */
const SUSPENSION_CHECK_INTERVAL = 1000;
/** A smaller change in the difference between the clocks is within their resolution. */
const MIN_SUSPENSION = 15;

/** The function that wakes each running renewal. */
const running = new Set<() => void>();
let checking = false;

/** Wakes all renewals after a suspension, for as long as there are any. */
async function checkForSuspensions(): Promise<void> {
  checking = true;
  for (let offset = recentLeaseTime() - monotonic(); running.size > 0; ) {
    await sleep(SUSPENSION_CHECK_INTERVAL);
    const current = recentLeaseTime() - monotonic();
    if (Math.abs(current - offset) < MIN_SUSPENSION) continue;
    offset = current;
    for (const wake of running) wake();
  }
  checking = false;
}

/** Renews one lock every third of its TTL, and reports its loss. */
export class Renewal {
  readonly lease: Lease;
  /** Why the last renewal failed, or "". */
  failure = "";
  readonly #session: Session;
  readonly #hold: Hold;
  readonly #ttl: number;
  #due: number;
  #rejected = false;
  #wake: (() => void) | undefined;

  constructor(session: Session, { hold, since }: Acquired, ttl: number) {
    this.lease = Lease.until(since + leaseDuration(ttl));
    this.#session = session;
    this.#hold = hold;
    this.#ttl = ttl;
    this.#due = this.#dueAfter(since);
    if (hold.cutoff) this.lease.cutOff(hold.cutoff.reason, hold.cutoff.renewableFor);
  }

  /**
   * Renews until the scope is canceled, the lease ends or the cluster rejects a renewal. It calls `onCutoff` if the
   * holder must stop while renewal continues.
   */
  async run(scope: Scope, onCutoff: () => void): Promise<void> {
    const requests = new Scope();
    const wakeUp = () => this.#wake?.();
    running.add(wakeUp);
    if (!checking) void checkForSuspensions();
    let notified = false;
    while (!scope.canceled && !this.#rejected) {
      const now = recentLeaseTime();
      if (this.lease.ended(now)) break;
      if (!notified && this.lease.loss(now)) {
        notified = true;
        onCutoff();
      }
      if (now >= this.#due) void this.#renew(now, requests);
      const next = Math.min(this.#due, this.lease.deadline, notified ? Number.POSITIVE_INFINITY : this.lease.maximum);
      await pause(monotonic() + next - now, scope, (wake) => {
        this.#wake = wake;
      });
    }
    running.delete(wakeUp);
    requests.cancel();
  }

  #dueAfter(sent: number): number {
    const due = sent + this.#ttl / 3;
    return due - (due % Math.min(this.#ttl / 100, MAX_ADVANCE));
  }

  async #renew(sent: number, scope: Scope): Promise<void> {
    this.#due = Number.POSITIVE_INFINITY;
    try {
      // The call fails just before the lease lapses, so that the loss can name the nodes.
      const deadline = monotonic() + Math.min((this.lease.deadline - sent) * 0.9, CALL_TIME);
      const { cutoff } = await this.#session.renew(this.#hold.name, this.#hold.token, deadline, scope);
      this.lease.extend(sent + leaseDuration(this.#ttl));
      if (cutoff) this.lease.cutOff(cutoff.reason, cutoff.renewableFor);
      this.failure = "";
      this.#due = this.#dueAfter(sent);
    } catch (error) {
      if (error instanceof NotHeldError) this.lease.end();
      if (error instanceof LockRevokedError) {
        this.lease.cutOff(error.reason, 0);
        this.#rejected = true;
      }
      this.failure = messageOf(error);
      this.#due = recentLeaseTime() + jitter(Math.min(this.#ttl / 20, MAX_RETRY_PAUSE));
    }
    this.#wake?.();
  }
}
