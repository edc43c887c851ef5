// The retry policy: backoff, the retry budget, and time limits for busy nodes. See Overload in docs/guarantees.md.

import { monotonic } from "../clock.js";
import { InvalidRequestError, OutcomeUnknownError, type SemaError, UnavailableError } from "../errors.js";
import { type Failure, HTTP1_REQUIRED, REFUSED, TIMED_OUT } from "./failure.js";
import type { Node, Nodes } from "./nodes.js";
import { pause, type Scope, sleep } from "./sync.js";
import { FIRST_PAUSE, MAX_PAUSE, MAX_SWITCH_TIME, SWITCH_TIME } from "./timeouts.js";

/** The budget gains one retry in this time. */
const REFILL_TIME = 50;
const BURST = 20;
/** The number of retries that a retry earns with a final response. */
const CREDIT = 2;

/** Returns a random time between half of a pause and all of it. */
export function jitter(time: number): number {
  return time * (1 - Math.random() / 2);
}

/** Random pauses, up to a limit that doubles each time. */
export class Backoff {
  #limit = FIRST_PAUSE;

  next(): number {
    const time = Math.random() * this.#limit;
    this.#limit = Math.min(2 * this.#limit, MAX_PAUSE);
    return time;
  }
}

/** The failed tries of one call. */
export class Tries {
  /** When the last failed try at each node began, oldest first. */
  readonly failed = new Map<Node, number>();
  readonly #reasons = new Map<string, string>();
  readonly #nodes: Nodes;
  #count = 0;
  backoff = new Backoff();

  constructor(nodes: Nodes) {
    this.#nodes = nodes;
  }

  get any(): boolean {
    return this.#reasons.size > 0;
  }

  /** When the next node was last tried. */
  get roundBegan(): number {
    return Math.min(...this.#nodes.all().map((node) => this.failed.get(node) ?? Number.NEGATIVE_INFINITY));
  }

  /** Returns the time limit for a try that does not stay open. A node that has missed one may be busy. */
  limit(node: Node): number {
    return this.#reasons.get(node.name) === TIMED_OUT ? MAX_SWITCH_TIME : node.latency.extend(SWITCH_TIME);
  }

  /** Records a failure, and returns the pause before the next try. Throws if no try can succeed. */
  note(node: Node | undefined, failure: Failure, maxRetryAfter: number, began = monotonic()): number {
    for (const host of this.#nodes.unresolved()) this.#reasons.set(host, "cannot resolve the host name");
    if (node) {
      // The last try has little time, so its timeout must not hide an earlier reason, such as a rejected certificate.
      if (failure.message !== TIMED_OUT || !this.#reasons.has(node.name)) this.#reasons.set(node.name, failure.message);
      const misconfigured = ({ name }: Node) => this.#reasons.get(name) === HTTP1_REQUIRED;
      if (failure.message === HTTP1_REQUIRED && this.#nodes.all().every(misconfigured))
        throw new InvalidRequestError(HTTP1_REQUIRED);
      if (failure.fault === "connection") return 0;
      if (failure.fault === "node") this.#nodes.avoid(node);
      this.failed.delete(node);
      this.failed.set(node, began);
    }
    const allFailed = failure.fault === "cluster" || ++this.#count % this.#nodes.all().length === 0;
    return this.backoff.next() + (allFailed ? Math.min(failure.retryAfter, maxRetryAfter) : 0);
  }

  /** Returns the error for a call whose time is up. */
  error({ maybeApplied, lockName }: { maybeApplied?: boolean; lockName?: string | undefined }): SemaError {
    const details = lockName ? { lockName } : {};
    const list = [...this.#reasons].map(([node, why]) => `${node}: ${why}`).join("; ");
    const tried = list && ` (tried ${list})`;
    if (maybeApplied)
      return new OutcomeUnknownError(`no response, so the request may have taken effect${tried}`, details);
    let message = "no node completed the request in time";
    if (!this.any) message = "the request was not sent in time: this process has too many requests";
    else if ([...this.#reasons.values()].every((why) => why === REFUSED)) {
      message = 'no node is listening: check the endpoints, or start a local cluster with "semanode dev"';
    }
    return new UnavailableError(message + tried, details);
  }
}

/** Paces the retries of one session. */
export class Budget {
  #tokens = BURST;
  #updated = monotonic();
  #timer: NodeJS.Timeout | undefined;
  readonly #urgent = new Set<() => void>();
  readonly #others = new Set<() => void>();

  /** Sleeps before a retry, and then waits briefly for the budget. An urgent retry goes before all others. */
  async sleep(time: number, deadline: number, scope: Scope, urgent = false): Promise<void> {
    const began = monotonic();
    await sleep(time, scope);
    if (monotonic() < began + time) return; // interrupted
    const waiting = urgent ? this.#urgent : this.#others;
    let turn = () => {};
    await pause(began + Math.min(jitter(MAX_PAUSE), (deadline - began) / 2), scope, (wake) => {
      turn = wake;
      waiting.add(turn);
      this.#distribute(0);
    });
    waiting.delete(turn);
    scope.check();
  }

  /** Records that a retry got a final response. */
  earn(): void {
    this.#distribute(CREDIT);
  }

  #distribute(credit: number): void {
    const now = monotonic();
    this.#tokens = Math.min(BURST, this.#tokens + (now - this.#updated) / REFILL_TIME + credit);
    this.#updated = now;
    clearTimeout(this.#timer);
    for (const waiting of [this.#urgent, this.#others]) {
      for (const wake of waiting) {
        if (this.#tokens < 1) {
          this.#timer = setTimeout(() => this.#distribute(0), REFILL_TIME);
          return;
        }
        this.#tokens--;
        waiting.delete(wake);
        wake();
      }
    }
  }
}
