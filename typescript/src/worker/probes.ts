// Probes: requests whose only purpose is to show whether a node responds and can reach a leader.

import { monotonic } from "../clock.js";
import { DeniedError } from "../errors.js";
import type { Fields } from "../protocol.js";
import type { Call } from "./call.js";
import { Failure } from "./failure.js";
import type { Node } from "./nodes.js";
import { Scope, sleep } from "./sync.js";
import { FIRST_PROBE_AFTER, POLL_INTERVAL, SWITCH_TIME } from "./timeouts.js";
import type { Try } from "./try.js";

/** No lock has this token. */
const UNUSED_TOKEN = String(2n ** 63n - 1n);

type Probe = Pick<Call, "method" | "path" | "fields">;
type Query = (node: Node, call: Call) => Promise<Fields>;

export class Prober {
  readonly #query: Query;
  /** The long waits at each node that is being probed, each with the name of its lock. */
  readonly #waits = new Map<Node, Map<Try, string>>();
  #mayRead = true;

  constructor(query: Query) {
    this.#query = query;
  }

  /** Reports whether a node responds, and does not report that it has no leader. */
  ping(node: Node): Promise<boolean> {
    return this.#ping(node, "", monotonic() + SWITCH_TIME);
  }

  /** Makes a long wait fail if its node hangs or has lost the leader. It gets no response that could show that. */
  watch(wait: Try, name: string, isRetry: boolean): void {
    const probing = this.#waits.get(wait.node);
    const waits = probing ?? new Map<Try, string>();
    const forget = () => waits.delete(wait);
    waits.set(wait, name);
    wait.response.then(forget, forget);
    if (!probing) void this.#keepProbing(wait.node, waits, isRetry ? SWITCH_TIME : SWITCH_TIME / 2);
  }

  async #keepProbing(node: Node, waits: Map<Try, string>, firstLimit: number): Promise<void> {
    this.#waits.set(node, waits);
    await sleep(FIRST_PROBE_AFTER);
    for (let limit = firstLimit; waits.size > 0; limit = SWITCH_TIME) {
      const [name = ""] = waits.values();
      if (!(await this.#probe(node, name, monotonic() + limit))) {
        for (const wait of waits.keys()) wait.fail(new Failure("the node does not respond, or cannot reach a leader"));
        waits.clear();
      }
      await sleep(POLL_INTERVAL);
    }
    this.#waits.delete(node);
  }

  /** Reports whether a node responds and has a leader. */
  async #probe(node: Node, name: string, deadline: number): Promise<boolean> {
    if (node.leader) {
      if (!(await this.#ping(node, this.#mayRead ? name : "", deadline))) return false;
      if (node.leader) return true;
    }
    // Without the header, only a request that goes through the log shows that there is a leader.
    return await this.#responds(node, this.#loggedProbe(name), deadline);
  }

  async #ping(node: Node, name: string, deadline: number): Promise<boolean> {
    const responded = await this.#responds(node, staleGet(name), deadline);
    return responded && node.leader !== "none";
  }

  #loggedProbe(name: string): Probe {
    if (this.#mayRead) return { method: "GET", path: "/v1/get", fields: { name } };
    // A waiter without the permission to read may still renew.
    return { method: "POST", path: "/v1/touch", fields: { name, token: UNUSED_TOKEN } };
  }

  /** Reports whether a node responds. A rejection is a response, and so is an overload that all nodes share. */
  async #responds(node: Node, probe: Probe, deadline: number): Promise<boolean> {
    try {
      await this.#query(node, { ...probe, deadline, accept: (_, status) => status === 200, scope: new Scope() });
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
