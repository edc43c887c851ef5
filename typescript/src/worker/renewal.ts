import { leaseTime, monotonic } from "../clock.js";
import { LockRevokedError, messageOf, NotHeldError } from "../errors.js";
import { Lease, leaseDuration } from "../lease.js";
import type { Acquired } from "./acquire.js";
import { CALL_TIME } from "./cluster.js";
import { jitter } from "./retry.js";
import type { Hold, Session } from "./session.js";
import { pause, Scope } from "./sync.js";

/** Timers stop during a suspension, so none runs longer than this before the clock is read again. */
const MAX_TICK = 1000;
const MAX_RETRY_PAUSE = 5000;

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
    this.#due = since + ttl / 3;
    if (hold.cutoff) this.lease.cutOff(hold.cutoff.reason, hold.cutoff.renewableFor);
  }

  /**
   * Renews until the scope is canceled, the lease ends or the cluster rejects a renewal. It calls `onCutoff` if the
   * holder must stop while renewal continues.
   */
  async run(scope: Scope, onCutoff: () => void): Promise<void> {
    const requests = new Scope();
    let notified = false;
    while (!scope.canceled && !this.#rejected) {
      const now = leaseTime();
      if (this.lease.ended(now)) break;
      if (!notified && this.lease.loss(now)) {
        notified = true;
        onCutoff();
      }
      if (now >= this.#due) void this.#renew(now, requests);
      const next = Math.min(this.#due, this.lease.deadline, notified ? Number.POSITIVE_INFINITY : this.lease.maximum);
      await pause(monotonic() + Math.min(next - now, MAX_TICK), scope, (wake) => {
        this.#wake = wake;
      });
    }
    requests.cancel();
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
      this.#due = sent + this.#ttl / 3;
    } catch (error) {
      if (error instanceof NotHeldError) this.lease.end();
      if (error instanceof LockRevokedError) {
        this.lease.cutOff(error.reason, 0);
        this.#rejected = true;
      }
      this.failure = messageOf(error);
      this.#due = leaseTime() + jitter(Math.min(this.#ttl / 20, MAX_RETRY_PAUSE));
    }
    this.#wake?.();
  }
}
