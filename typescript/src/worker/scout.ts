import { Failure, TIMED_OUT } from "./failure.js";
import type { Node, Nodes } from "./nodes.js";
import { sleep } from "./sync.js";
import { SCOUT_DELAY } from "./timeouts.js";
import type { Try } from "./try.js";

/**
 * Moves a client's first calls away from a silent first endpoint. It pings that node, then the others, and selects the
 * first to respond. A short time limit would instead repeat every first call on a slow link or in a busy cluster.
 */
export class Scout {
  readonly #nodes: Nodes;
  readonly #ping: (node: Node) => Promise<boolean>;
  /** The tries that have started during the search. */
  #tries: Try[] = [];
  #finished = false;

  constructor(nodes: Nodes, ping: (node: Node) => Promise<boolean>) {
    this.#nodes = nodes;
    this.#ping = ping;
  }

  watch(started: Try): void {
    if (this.#finished || this.#nodes.preferred) return;
    this.#tries.push(started);
    if (this.#tries.length === 1) void this.#search(started.node);
  }

  async #search(first: Node): Promise<void> {
    const nodes = this.#nodes.all();
    if (nodes.length > 1) await Promise.all(nodes.map((node) => this.#visit(node, first)));
    this.#finished = true;
    this.#tries = [];
  }

  async #visit(node: Node, first: Node): Promise<void> {
    await sleep(node === first ? SCOUT_DELAY : 2 * SCOUT_DELAY);
    if (this.#isDecided(first)) return;
    const responded = await this.#ping(node);
    if (!responded || this.#isDecided(first)) return;

    this.#nodes.preferred = node;
    if (node === first) return;
    for (const late of this.#tries) {
      if (late.node === first && !late.failure) late.fail(new Failure(TIMED_OUT));
    }
  }

  #isDecided(first: Node): boolean {
    const hasResponded = Number.isFinite(first.latency.lastResponse);
    return hasResponded || this.#nodes.preferred !== undefined;
  }
}
