import { monotonic } from "../clock.js";
import { HEARTBEAT_DISTRUST_TIME } from "./timeouts.js";

/**
 * Whether an endpoint delivers heartbeats in time. If it does, a wait without one has reached a frozen node. Otherwise
 * that wait may as well have reached an older node, or a proxy that buffers responses.
 */
export class HeartbeatTrust {
  trusted = false;
  #lostAt = Number.NEGATIVE_INFINITY;

  gain(): void {
    // Behind a load balancer with mixed versions, each gain costs a needless repeat of some wait.
    if (monotonic() - this.#lostAt >= HEARTBEAT_DISTRUST_TIME) this.trusted = true;
  }

  lose(): void {
    this.trusted = false;
    this.#lostAt = monotonic();
  }
}
