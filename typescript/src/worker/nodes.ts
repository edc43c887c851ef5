import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { monotonic } from "../clock.js";
import type { Fields } from "../protocol.js";
import type { Endpoint } from "../settings.js";
import type { Failure } from "./failure.js";
import { awaitAtMost } from "./sync.js";
import { LATENCY_LIFETIME, LOOKUP_PATIENCE, MAX_SWITCH_TIME, PEAK_TIME } from "./timeouts.js";

const MAX_ADDRESS_AGE = 60_000;
const MAX_ADDRESS_AGE_AFTER_FAILURE = 1000;

/** One request of a call. It has no time limit of its own. */
export interface Try {
  readonly node: Node;
  readonly began: number;
  /** How long the node may hold the request back. */
  readonly wait: number;
  readonly response: Promise<Fields>;
  sent(): boolean;
  abort(): void;
  /** Keeps later calls away from the connection, if they would share it. */
  suspect?(): void;
  /** The body of a read is arriving, and may be large. */
  downloading?: boolean;
  leader?: Node | undefined;
  /** Why the next try is due. Call `wake` after setting it. */
  failure?: Failure;
  wake?: () => void;
}

/** The slowest recent response of one node. A frozen node sends none, so its time limits stay short. */
export class Latency {
  lastResponse = Number.NEGATIVE_INFINITY;
  #peak = 0;
  #at = Number.NEGATIVE_INFINITY;

  record(elapsed: number): void {
    this.lastResponse = monotonic();
    if (elapsed < this.#peak && monotonic() - this.#at <= PEAK_TIME) return;
    this.#peak = elapsed;
    this.#at = monotonic();
  }

  /** Returns a time limit, raised if the node has been too slow for it. */
  extend(limit: number): number {
    if (monotonic() - this.#at > LATENCY_LIFETIME) return limit;
    return Math.max(limit, Math.min(2 * this.#peak, MAX_SWITCH_TIME));
  }
}

/** One address of an endpoint. */
export class Node {
  readonly endpoint: Endpoint;
  readonly address: string;
  readonly authority: string;
  /** Identifies the node in error messages. */
  readonly name: string;
  /** The requests that wait at this node, each with the name of its lock. */
  readonly waits = new Map<Try, string>();
  readonly latency = new Latency();
  probing = false;
  /** The Sema-Leader header of the last response. Older nodes do not send it, and a proxy may remove it. */
  leader: unknown;

  constructor(endpoint: Endpoint, address: string) {
    const { host, port } = endpoint;
    this.endpoint = endpoint;
    this.address = address;
    this.authority = `${host.includes(":") ? `[${host}]` : host}:${port}`;
    this.name = address === host ? this.authority : `${this.authority} (${address})`;
  }

  /** Reports whether HOST:PORT refers to this node. */
  hasAddress(text: string): boolean {
    const { address, endpoint } = this;
    return text === this.authority || text === `${address.includes(":") ? `[${address}]` : address}:${endpoint.port}`;
  }
}

/** The nodes of one endpoint. Lookups run in the background, because the program can occupy their thread pool. */
class Addresses {
  readonly endpoint: Endpoint;
  nodes: Node[];
  lookup: Promise<void> | undefined;
  #updated: number;

  constructor(endpoint: Endpoint) {
    const literal = isIP(endpoint.host) !== 0;
    this.endpoint = endpoint;
    this.nodes = literal ? [new Node(endpoint, endpoint.host)] : [];
    this.#updated = literal ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  }

  refresh(maxAge: number): void {
    if (this.lookup || this.#updated === Number.POSITIVE_INFINITY || monotonic() - this.#updated < maxAge) return;
    const node = (address: string) => this.nodes.find((n) => n.address === address) ?? new Node(this.endpoint, address);
    this.lookup = lookup(this.endpoint.host, { all: true })
      .catch(() => this.nodes) // the last addresses stay in use, and Nodes.unresolved reports a name without any
      .then((found) => {
        this.nodes = [...new Set(found.map(({ address }) => address))].map(node);
        this.#updated = monotonic();
        this.lookup = undefined;
      });
  }
}

/** Chooses the node for each try. It prefers the node that responded last. */
export class Nodes {
  preferred: Node | undefined;
  readonly #endpoints: Addresses[];

  constructor(endpoints: Endpoint[]) {
    this.#endpoints = endpoints.map((endpoint) => new Addresses(endpoint));
  }

  /** Returns all nodes, starting with the preferred one. */
  all(): Node[] {
    const nodes = this.#endpoints.flatMap((addresses) => addresses.nodes);
    const first = this.preferred ? Math.max(0, nodes.indexOf(this.preferred)) : 0;
    return first === 0 ? nodes : [...nodes.slice(first), ...nodes.slice(0, first)];
  }

  unresolved(): string[] {
    return this.#endpoints.filter(({ nodes }) => nodes.length === 0).map(({ endpoint }) => endpoint.host);
  }

  /** Returns the node for a first try, and refreshes old addresses. */
  first(): Node | undefined {
    const { preferred } = this;
    const current = preferred && this.#endpoints.some(({ nodes }) => nodes.includes(preferred));
    const node = current ? preferred : this.all()[0];
    for (const addresses of this.#endpoints) addresses.refresh(node ? MAX_ADDRESS_AGE : MAX_ADDRESS_AGE_AFTER_FAILURE);
    return node;
  }

  /** Returns the first node that has not failed, or failed longest ago. It waits for lookups only if no address is known. */
  async pick(failed: ReadonlyMap<Node, number>): Promise<Node | undefined> {
    if (!this.first()) {
      await awaitAtMost(LOOKUP_PATIENCE, Promise.all(this.#endpoints.map((addresses) => addresses.lookup)));
    }
    const nodes = this.all();
    return nodes.find((node) => !failed.has(node)) ?? [...failed.keys()].find((node) => nodes.includes(node));
  }

  /** Makes later calls try this node last. */
  avoid(node: Node): void {
    for (const addresses of this.#endpoints) addresses.refresh(MAX_ADDRESS_AGE_AFTER_FAILURE); // it may have moved
    const [first, second] = this.all();
    if (first === node) this.preferred = second;
  }
}
