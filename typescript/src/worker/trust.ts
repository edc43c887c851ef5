import { monotonic } from "../clock.js";
import { HEARTBEAT_DISTRUST_TIME } from "./timeouts.js";

/**
 * Whether an endpoint delivers heartbeats in time. If it does, a wait without one has reached a frozen node. Otherwise
 * that wait may as well have reached a proxy that buffers responses or removes the request for heartbeats.
 */
export class HeartbeatTrust {
  trusted = false;
  #lostAt = Number.NEGATIVE_INFINITY;

  gain(): void {
    // Behind a load balancer with mixed paths, each gain costs a needless repeat of some wait.
    if (monotonic() - this.#lostAt >= HEARTBEAT_DISTRUST_TIME) this.trusted = true;
  }

  lose(): void {
    this.trusted = false;
    this.#lostAt = monotonic();
  }
}
