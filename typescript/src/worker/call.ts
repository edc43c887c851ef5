import type { Node } from "./nodes.js";
import type { Expectation } from "./response.js";
import type { Tries } from "./retry.js";
import type { Lane, Scope } from "./sync.js";

export interface Call extends Expectation {
  method: "GET" | "POST";
  path: string;
  fields: object;
  scope: Scope;
  deadline: number;
  /** Bounds the connections. It is absent if the caller has reserved one. */
  lane?: Lane | undefined;
  /** The end of the wait, if `waits` is set. */
  waitUntil?: number;
  /** The endpoints at which this waiter's last long wait lacked its expected heartbeat. `send` updates it. */
  silentAt?: Set<Node> | undefined;
  /** The first try, and any try of a renewal, may use a stream. The response then has fewer fields, and a wait ends once it has a position. */
  fast?: boolean;
  under?: string;
  /** The call keeps a lock or a queue position, so its retries do not wait for the retry budget. */
  exempt?: boolean;
  /** Marks the renewal of a lease. Another try follows after this time, however busy the node is. */
  switchTime?: number;
  /** Collects the failures, for a caller that needs them before the call ends. */
  tries?: Tries;
  /** The call ends a lock, so its retries go before those of other calls. */
  urgent?: boolean;
  /** Whether a try may have taken effect. `send` updates it. */
  maybeApplied?: boolean;
}
