import type { Node } from "./nodes.js";
import type { Expectation } from "./response.js";
import type { Tries } from "./retry.js";
import type { Lane, Scope } from "./sync.js";

/**
 * The purpose of a call, which decides how it is retried:
 *
 * - "scheduled renewal" renews a lease. It switches nodes at fixed times, and its retries may use streams.
 * - "single renewal" is one that the program has requested.
 * - "repeated acquire" continues an attempt that may have a queue position or the lock.
 * - "release" ends a lock or a queue position. Its retries go before those of other calls.
 * - "other" has nothing to lose by a delay.
 */
export type CallKind = "scheduled renewal" | "single renewal" | "repeated acquire" | "release" | "other";

export interface Call extends Expectation {
  kind: CallKind;
  method: "GET" | "POST";
  path: string;
  fields: object;
  scope: Scope;
  deadline: number;
  /** Bounds the connections, unless the caller has reserved one. */
  lane: Lane | "reserved";
  /** The end of the wait, if `waits` is set. */
  waitUntil?: number;
  /** The endpoints at which this waiter's last long wait lacked its expected heartbeat. `send` updates it. */
  silentAt?: Set<Node> | undefined;
  /** The call may use a stream. The response then has fewer fields, and a wait ends once it has a position. */
  mayStream?: boolean;
  under?: string;
  /** The time after which the next try of a scheduled renewal starts. The default is SWITCH_TIME. */
  switchTime?: number;
  /** Collects the failures, for a caller that needs them before the call ends. */
  tries?: Tries;
  /** Whether a try may have taken effect. `send` updates it. */
  maybeApplied?: boolean;
}

/** Reports whether a call keeps a lock or a queue position, which a delay could cost. */
export function keepsLockOrPosition({ kind }: Call): boolean {
  return kind === "scheduled renewal" || kind === "single renewal" || kind === "repeated acquire";
}
