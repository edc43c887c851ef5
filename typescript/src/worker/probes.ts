// Probes: requests whose only purpose is to show whether a node responds and can reach a leader.

import { monotonic } from "../clock.js";
import { DeniedError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Call } from "./call.js";
import { Failure } from "./failure.js";
import type { Node } from "./nodes.js";
import { awaitAtMost, Scope, sleep } from "./sync.js";
import { FIRST_PROBE_AFTER, MAX_SILENCE, MAX_TRY_TIME, PROBE_INTERVAL, SWITCH_TIME } from "./timeouts.js";

/** No lock has this token. */
const UNUSED_TOKEN = String(2n ** 63n - 1n);

type Probe = Pick<Call, "method" | "path" | "fields">;
type Query = (node: Node, call: Call) => Promise<Fields>;
type Finding = "works" | "no leader" | "no response";

interface ProbedWait {
  readonly lockName: string;
  noteNoLeader(): void;
}

/** Probes one node for as long as a wait there relies on probes. */
export class Probes {
  /** The times of the latest successful probe. */
  lastSent = Number.NEGATIVE_INFINITY;
  lastReturned = Number.NEGATIVE_INFINITY;
  readonly #send: (lockName: string, scope: Scope) => Promise<Finding>;
  readonly #waits = new Set<ProbedWait>();
  /** The probes without a response. */
  readonly #open = new Set<Scope>();
  #running = false;

  constructor(send: (lockName: string, scope: Scope) => Promise<Finding>) {
    this.#send = send;
  }

  add(wait: ProbedWait): void {
    this.#waits.add(wait);
    if (!this.#running) void this.#run();
  }

  delete(wait: ProbedWait): void {
    this.#waits.delete(wait);
  }

  /** Probes overlap, so that a slow node gives signs of life as often as a fast one. */
  async #run(): Promise<void> {
    this.#running = true;
    await sleep(FIRST_PROBE_AFTER);
    let previous = Promise.resolve();
    for (;;) {
      const [wait] = this.#waits;
      if (!wait) break;
      const probe = this.#probe(wait.lockName, previous);
      previous = awaitAtMost(MAX_SILENCE, probe);
      await sleep(PROBE_INTERVAL);
    }
    for (const scope of this.#open) scope.cancel();
    this.#running = false;
  }

  /** `previous` resolves once the previous probe has ended, or is too old to be a sign of life. */
  async #probe(lockName: string, previous: Promise<void>): Promise<void> {
    const sent = monotonic();
    const scope = new Scope();
    this.#open.add(scope);
    const finding = await this.#send(lockName, scope);
    this.#open.delete(scope);
    if (scope.canceled) return;
    const returned = monotonic();
    if (finding === "no leader") {
      for (const wait of this.#waits) wait.noteNoLeader();
    }
    if (finding !== "works") return;
    // If the connection of the previous probe hangs, those of the waits may hang too.
    await previous;
    this.lastSent = Math.max(this.lastSent, sent);
    this.lastReturned = Math.max(this.lastReturned, returned);
  }
}

/** Chooses the cheapest request that a node and the client's permissions allow as a probe. */
export class Prober {
  readonly #query: Query;
  readonly #probes = new WeakMap<Node, Probes>();
  #mayRead = true;

  constructor(query: Query) {
    this.#query = query;
  }

  probesOf(node: Node): Probes {
    let probes = this.#probes.get(node);
    if (!probes) {
      probes = new Probes((lockName, scope) => this.#probe(node, lockName, scope));
      this.#probes.set(node, probes);
    }
    return probes;
  }

  /** Reports whether a node responds, and does not report that it has no leader. */
  async ping(node: Node): Promise<boolean> {
    const responded = await this.#responds(node, staleGet(""), monotonic() + SWITCH_TIME, new Scope());
    return responded && node.leader !== "none";
  }

  async #probe(node: Node, name: string, scope: Scope): Promise<Finding> {
    const deadline = monotonic() + MAX_TRY_TIME;
    if (node.leader) {
      const responded = await this.#responds(node, staleGet(this.#mayRead ? name : ""), deadline, scope);
      if (!responded) return "no response";
      if (node.leader === "none") return "no leader";
      if (node.leader) return "works";
    }
    // Without the header, only a request that needs a quorum shows that there is a leader.
    const responded = await this.#responds(node, this.#quorumProbe(name), deadline, scope);
    return responded ? "works" : "no response";
  }

  #quorumProbe(name: string): Probe {
    if (this.#mayRead) return { method: "GET", path: "/v1/get", fields: { name } };
    // A waiter without the permission to read may still renew.
    return { method: "POST", path: "/v1/touch", fields: { name, token: UNUSED_TOKEN } };
  }

  /** Reports whether a node responds. A rejection is a response, and so is an overload that all nodes share. */
  async #responds(node: Node, probe: Probe, deadline: number, scope: Scope): Promise<boolean> {
    try {
      const accept = (_: Fields, status: number) => status === 200;
      await this.#query(node, { ...probe, kind: "other", lane: "reserved", deadline, scope, accept });
    } catch (error) {
      if (error instanceof Failure) return error.fault === "cluster";
      if (error instanceof DeniedError) this.#mayRead = false;
    }
    return true;
  }
}

/** A node rejects an empty name before it checks permissions, and so logs no denial for it. */
function staleGet(name: string): Probe {
  return { method: "GET", path: "/v1/get", fields: { name, stale: true } };
}
