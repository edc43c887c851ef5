import { Failure, TIMED_OUT } from "./failure.js";
import type { Node, Nodes, Try } from "./nodes.js";
import { sleep } from "./sync.js";
import { SCOUT_DELAY } from "./timeouts.js";

/**
 * Moves a client's first calls away from a silent first endpoint. It pings that node, then the others, and selects the
 * first to respond. A short time limit would instead repeat every first call on a slow link or in a busy cluster.
 */
export class Scout {
  readonly #nodes: Nodes;
  readonly #ping: (node: Node) => Promise<boolean>;
  /** It is undefined once the search is over. */
  #tries: Try[] | undefined = [];

  constructor(nodes: Nodes, ping: (node: Node) => Promise<boolean>) {
    this.#nodes = nodes;
    this.#ping = ping;
  }

  watch(started: Try): void {
    if (!this.#nodes.preferred && this.#tries?.push(started) === 1) void this.#search(started.node);
  }

  async #search(first: Node): Promise<void> {
    const nodes = this.#nodes;
    const undecided = () => !nodes.preferred && !Number.isFinite(first.latency.lastResponse);
    const visit = async (node: Node) => {
      await sleep(node === first ? SCOUT_DELAY : 2 * SCOUT_DELAY);
      if (!undecided() || !(await this.#ping(node)) || !undecided()) return;
      nodes.preferred = node;
      for (const late of this.#tries?.filter((started) => started.node === first && node !== first) ?? []) {
        late.failure ??= new Failure(TIMED_OUT);
        late.wake?.();
      }
    };
    if (nodes.all().length > 1) await Promise.all(nodes.all().map(visit));
    this.#tries = undefined;
  }
}
