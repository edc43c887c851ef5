import { monotonic, recentLeaseTime } from "../clock.js";
import { LockRevokedError, messageOf, NotHeldError } from "../errors.js";
import { Lease, leaseDuration, lossError } from "../lease.js";
import { jitter, Tries } from "./retry.js";
import type { Hold, Session } from "./session.js";
import { addSuspensionListener, removeSuspensionListener } from "./suspension.js";
import { pause, Scope } from "./sync.js";
import { MAX_ADVANCE, renewalInterval, renewalSwitchTime } from "./timeouts.js";

/** Returns a grant's creation time, or 0 if it is absent, invalid or a zero value. */
export function creationTime({ createdAt }: Hold): number {
  const isKnown = createdAt instanceof Date && createdAt.getTime() > 0;
  return isKnown ? createdAt.getTime() : 0;
}

/** Reports whether two creation times prove that their grants differ. All clients compare whole milliseconds. */
export function differ(known: number, seen: number): boolean {
  return known !== 0 && seen !== 0 && known !== seen;
}

/** Renews one lock every third of its TTL, even while earlier renewals have no response, and reports its loss. */
export class Renewal {
  readonly lease: Lease;
  /** Why the last renewal failed, or "". */
  failure = "";
  readonly #session: Session;
  readonly #hold: Hold;
  readonly #ttl: number;
  /** The renewals without a result, oldest first. */
  readonly #pending = new Map<Scope, Tries>();
  /** When the next renewal starts, as a value of leaseTime. */
  #due: number;
  /** The cluster has rejected a renewal after a cutoff. */
  #rejected = false;
  /** A node has rejected the caller since the last successful renewal. */
  #callerRejected = false;
  /** Makes the schedule look at the lease and the clock again. */
  #wake: (() => void) | undefined;

  /** `since` is a value of leaseTime that is not later than the start of the TTL, or else `confirm` must succeed. */
  constructor(session: Session, hold: Hold, since: number, ttl: number) {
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
    await this.#schedule(scope, onCutoff);
    if (this.#pending.size === 0) return;
    const [oldest] = this.#pending.values();
    if (oldest?.any) this.failure = oldest.error({}).message;
    this.stop();
  }

  /** Renews at once, and keeps to the schedule until that renewal has a result. `run` or `stop` must follow. */
  async confirm(deadline: number, scope: Scope): Promise<void> {
    const schedule = new Scope();
    void this.#schedule(schedule, () => {});
    try {
      await this.#send(deadline, scope, new Tries(this.#session.nodes));
    } finally {
      schedule.cancel();
    }
  }

  /** Cancels the pending renewals, or those before `newer`. */
  stop(newer?: Scope): void {
    for (const scope of this.#pending.keys()) {
      if (scope === newer) break;
      scope.cancel();
    }
  }

  async #schedule(scope: Scope, onCutoff: () => void): Promise<void> {
    const wakeUp = () => this.#wake?.();
    addSuspensionListener(wakeUp);
    let notified = false;
    while (!scope.canceled && !this.#rejected) {
      const now = recentLeaseTime();
      if (this.lease.ended(now)) break;
      if (!notified && this.lease.loss(now)) {
        notified = true;
        onCutoff();
      }
      if (now >= this.#due) void this.#renew(now);
      let next = Math.min(this.#due, this.lease.deadline);
      if (!notified) next = Math.min(next, this.lease.maximum);
      await pause(monotonic() + Math.ceil(next - now), scope, (wake) => {
        this.#wake = wake;
      });
    }
    removeSuspensionListener(wakeUp);
  }

  /** Returns when the next renewal is due. The time is rounded down, so that many renewals share a message. */
  #dueAfter(sent: number): number {
    const due = sent + renewalInterval(this.#ttl);
    const step = Math.min(this.#ttl / 100, MAX_ADVANCE);
    return due - (due % step);
  }

  async #send(deadline: number, scope: Scope, tries: Tries): Promise<void> {
    const switchTime = renewalSwitchTime(this.#ttl);
    const options = { kind: "scheduled renewal", deadline, scope, tries, mayStream: true, switchTime } as const;
    const { name, token } = this.#hold;
    const renewed = await this.#session.renew(name, token, options);
    const { cutoff } = renewed;
    if (differ(creationTime(this.#hold), creationTime(renewed))) this.lease.endAsReplaced();
    if (this.lease.replaced) throw new NotHeldError(lossError(name, "replaced").message, { lockName: name });
    if (cutoff) this.lease.cutOff(cutoff.reason, cutoff.renewableFor);
  }

  async #renew(now: number): Promise<void> {
    const scope = new Scope();
    const tries = new Tries(this.#session.nodes);
    tries.callerRejected = this.#callerRejected;
    this.#pending.set(scope, tries);
    this.#due = this.#dueAfter(now);
    try {
      await this.#session.turns.renewals.wait(scope);
      scope.check();
      const sent = recentLeaseTime();
      await this.#send(monotonic() + this.#ttl, scope, tries);
      this.lease.extend(sent + leaseDuration(this.#ttl));
      this.failure = "";
      this.#callerRejected = false;
      this.stop(scope);
    } catch (error) {
      if (scope.canceled) return;
      this.#callerRejected = tries.callerRejected;
      this.#noteFailure(error);
    } finally {
      this.#pending.delete(scope);
    }
    this.#wake?.();
  }

  /** Records why a renewal has failed, and brings the next one forward. */
  #noteFailure(error: unknown): void {
    if (error instanceof NotHeldError) this.lease.end();
    if (error instanceof LockRevokedError) {
      this.lease.cutOff(error.reason, 0);
      this.#rejected = true;
    }
    this.failure = messageOf(error);
    const retryAt = recentLeaseTime() + jitter(renewalSwitchTime(this.#ttl));
    this.#due = Math.min(this.#due, retryAt);
  }
}
