import type http from "node:http";
import { monotonic } from "../clock.js";
import { REDIAL_INTERVAL } from "./timeouts.js";

const MAX_IDLE = 128;
/** How many connections can be replaced at once. */
const REDIAL_BURST = 4;

/** A token bucket for the connections that replace rejected or leaderless ones. */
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

/** What the last response on a connection has shown. "rejected" refers to the caller's credentials or permissions. */
export type Health = "has leader" | "no leader" | "rejected" | "unknown";

interface Idle {
  agent: http.Agent;
  health: Health;
}

/**
 * The idle HTTP/1.1 connections to one address. Each has its own agent, because an agent offers no choice among its
 * connections.
 */
export class Pool {
  /** The rejected and leaderless ones are first, and the next to be used is last. Some may have been closed. */
  readonly #idle: Idle[] = [];
  /**
   * One connection has led to a node without a leader, and so may all others. They stay in use until the address has
   * led to a leader again, because new ones would not help during an election or without a majority.
   */
  #suspected = false;
  readonly #redials = new RedialBudget();
  /** Separate, because a release has too few tries to wait for a refill. */
  readonly #releaseRedials = new RedialBudget();
  readonly #leaderSearches = new RedialBudget();
  /** Limits the replacements of the whole pool, because an overloaded node alternates between failure and success. */
  readonly #replacements = new RedialBudget();

  /** Returns an idle connection, or undefined if the caller must open one. */
  take(isRelease = false): http.Agent | undefined {
    if (this.#takeRedial(isRelease)) {
      this.#idle.shift()?.agent.destroy(); // a load balancer may forward a new one to another node
      return undefined;
    }
    let next = this.#idle.pop();
    while (next && !isOpen(next.agent)) next = this.#idle.pop();
    return next?.agent;
  }

  put(agent: http.Agent, health: Health): void {
    if (!isOpen(agent)) return;
    if (health === "no leader") this.#suspected = true;
    const hasRecovered = this.#suspected && health === "has leader";
    if (hasRecovered && this.#replacements.take()) this.clear();

    const isLastResort = health === "rejected" || health === "no leader";
    if (isLastResort) this.#idle.unshift({ agent, health });
    else this.#idle.push({ agent, health });
    if (this.#idle.length > MAX_IDLE) this.#idle.shift()?.agent.destroy();
  }

  clear(): void {
    for (const { agent } of this.#idle.splice(0)) agent.destroy();
    this.#suspected = false;
  }

  /** Reports whether the first connection is to be replaced, and if so charges a budget. */
  #takeRedial(isRelease: boolean): boolean {
    const health = this.#idle[0]?.health;
    if (health === "no leader") return this.#leaderSearches.take();
    const budget = isRelease ? this.#releaseRedials : this.#redials;
    return health === "rejected" && budget.take();
  }
}

function isOpen(agent: http.Agent): boolean {
  const [sockets = []] = Object.values(agent.freeSockets);
  return sockets.some((socket) => !socket.destroyed);
}
