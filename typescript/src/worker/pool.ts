import type http from "node:http";
import { monotonic } from "../clock.js";
import { REDIAL_INTERVAL } from "./timeouts.js";

const MAX_IDLE = 128;
/** How many rejected connections can be replaced at once. */
const REDIAL_BURST = 4;

/** A token bucket for the connections that replace rejected ones. */
class RedialBudget {
  #fullAt = Number.NEGATIVE_INFINITY;

  take(): boolean {
    const now = monotonic();
    const refill = Math.max(this.#fullAt - now, 0) + REDIAL_INTERVAL;
    if (refill > REDIAL_BURST * REDIAL_INTERVAL) return false;
    this.#fullAt = now + refill;
    return true;
  }
}

interface Idle {
  agent: http.Agent;
  /** The last response has rejected the caller's credentials or permissions. */
  rejected: boolean;
}

/**
 * The idle HTTP/1.1 connections to one address. Each has its own agent, because an agent offers no choice among its
 * connections.
 */
export class Pool {
  /** The rejected ones are first, and the next to be used is last. Some may have been closed. */
  readonly #idle: Idle[] = [];
  readonly #redials = new RedialBudget();
  /** Separate, because a release has too few tries to wait for a refill. */
  readonly #releaseRedials = new RedialBudget();

  /** Returns an idle connection, or undefined if the caller must open one. */
  take(isRelease = false): http.Agent | undefined {
    const budget = isRelease ? this.#releaseRedials : this.#redials;
    if (this.#idle[0]?.rejected && budget.take()) {
      this.#idle.shift()?.agent.destroy(); // a load balancer may forward a new one to another node
      return undefined;
    }
    let next = this.#idle.pop();
    while (next && !isOpen(next.agent)) next = this.#idle.pop();
    return next?.agent;
  }

  put(agent: http.Agent, rejected: boolean): void {
    if (!isOpen(agent)) return;
    if (rejected) this.#idle.unshift({ agent, rejected });
    else this.#idle.push({ agent, rejected });
    if (this.#idle.length > MAX_IDLE) this.#idle.shift()?.agent.destroy();
  }

  clear(): void {
    for (const { agent } of this.#idle.splice(0)) agent.destroy();
  }
}

function isOpen(agent: http.Agent): boolean {
  const [sockets = []] = Object.values(agent.freeSockets);
  return sockets.some((socket) => !socket.destroyed);
}
