import { lookup } from "node:dns/promises";
import { isIP } from "node:net";
import { monotonic } from "../clock.js";
import type { Endpoint } from "../endpoint.js";
import { Latency } from "./latency.js";
import { Pool } from "./pool.js";
import { awaitAtMost } from "./sync.js";
import { LOOKUP_PATIENCE } from "./timeouts.js";
import { HeartbeatTrust } from "./trust.js";

const MAX_ADDRESS_AGE = 60_000;
const MAX_ADDRESS_AGE_AFTER_FAILURE = 1000;

/** One address of an endpoint. */
export class Node {
  readonly endpoint: Endpoint;
  readonly address: string;
  readonly authority: string;
  /** Identifies the node in error messages. */
  readonly name: string;
  readonly pool = new Pool();
  readonly latency = new Latency();
  readonly heartbeats = new HeartbeatTrust();
  /** When a waiter last left this node for lack of a sign of life. */
  lastLateWait = Number.NEGATIVE_INFINITY;
  /** The Sema-Leader header of the last response. A proxy may remove it. */
  leader: unknown;

  constructor(endpoint: Endpoint, address: string) {
    this.endpoint = endpoint;
    this.address = address;
    this.authority = joinHostPort(endpoint.host, endpoint.port);
    this.name = address === endpoint.host ? this.authority : `${this.authority} (${address})`;
  }

  /** Reports whether HOST:PORT refers to this node. */
  hasAddress(text: string): boolean {
    return text === this.authority || text === joinHostPort(this.address, this.endpoint.port);
  }
}

function joinHostPort(host: string, port: number): string {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** The nodes of one endpoint. Lookups run in the background, because the program can occupy their thread pool. */
class Addresses {
  readonly endpoint: Endpoint;
  nodes: Node[];
  lookup: Promise<void> | undefined;
  readonly #isLiteral: boolean;
  #updated = Number.NEGATIVE_INFINITY;

  constructor(endpoint: Endpoint) {
    this.endpoint = endpoint;
    this.#isLiteral = isIP(endpoint.host) !== 0;
    this.nodes = this.#isLiteral ? [new Node(endpoint, endpoint.host)] : [];
  }

  refresh(maxAge: number): void {
    if (this.#isLiteral || this.lookup) return;
    if (monotonic() - this.#updated < maxAge) return;
    this.lookup = lookup(this.endpoint.host, { all: true })
      .catch(() => this.nodes) // the last addresses stay in use, and Nodes.unresolved reports a name without any
      .then((found) => this.#update(found.map(({ address }) => address)));
  }

  #update(addresses: string[]): void {
    const known = new Map(this.nodes.map((node) => [node.address, node]));
    this.nodes = [...new Set(addresses)].map((address) => known.get(address) ?? new Node(this.endpoint, address));
    this.#updated = monotonic();
    this.lookup = undefined;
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
    const first = this.preferred ? nodes.indexOf(this.preferred) : 0;
    if (first <= 0) return nodes;
    return [...nodes.slice(first), ...nodes.slice(0, first)];
  }

  unresolved(): string[] {
    return this.#endpoints.filter(({ nodes }) => nodes.length === 0).map(({ endpoint }) => endpoint.host);
  }

  /** Returns the node for a first try, and refreshes old addresses. */
  first(): Node | undefined {
    const { preferred } = this;
    const isCurrent = preferred && this.#endpoints.some(({ nodes }) => nodes.includes(preferred));
    const node = isCurrent ? preferred : this.all()[0];
    this.#refresh(node ? MAX_ADDRESS_AGE : MAX_ADDRESS_AGE_AFTER_FAILURE);
    return node;
  }

  /** Returns the first node that has not failed, or else the one that failed longest ago. */
  next(failed: ReadonlyMap<Node, number>): Node | undefined {
    const nodes = this.all();
    const untried = nodes.find((node) => !failed.has(node));
    return untried ?? [...failed.keys()].find((node) => nodes.includes(node));
  }

  /** Like `next`, but waits for the lookups if no address is known. */
  async pick(failed: ReadonlyMap<Node, number>): Promise<Node | undefined> {
    if (!this.first()) {
      const lookups = this.#endpoints.map((addresses) => addresses.lookup);
      await awaitAtMost(LOOKUP_PATIENCE, Promise.all(lookups));
    }
    return this.next(failed);
  }

  /** Makes later calls try this node last. */
  avoid(node: Node): void {
    this.#refresh(MAX_ADDRESS_AGE_AFTER_FAILURE); // it may have moved
    const [first, second] = this.all();
    if (first === node) this.preferred = second;
  }

  #refresh(maxAge: number): void {
    for (const addresses of this.#endpoints) addresses.refresh(maxAge);
  }
}
