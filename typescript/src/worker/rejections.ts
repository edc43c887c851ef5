// Decides when a rejection of the client's credentials is final. A single node may reject credentials that the others
// accept, for example every JWT if its clock is wrong.

import type { Failure } from "./failure.js";
import type { Node } from "./nodes.js";

/** How often a call is rejected before it fails, even if there are fewer addresses, which may be load balancers. */
const MIN_REJECTIONS = 4;

/** The nodes that have rejected the credentials of one call. */
export class Rejections {
  #count = 0;
  readonly #rejecting = new Set<Node>();
  readonly #unreachable = new Set<Node>();

  /** Records the latest failure at a node. */
  note(node: Node, failure: Failure): void {
    this.#unreachable.delete(node);
    if (failure.rejection) {
      this.#count++;
      this.#rejecting.add(node);
      return;
    }
    // A load balancer has selected another node, or the credentials are new.
    if (this.#rejecting.delete(node)) this.#count = 0;
    if (!failure.maybeApplied && !failure.fromNode) this.#unreachable.add(node);
  }

  /** Reports whether most of the reachable nodes reject the call. `nodes` is the number of all nodes. */
  areFinal(nodes: number): boolean {
    const reachable = nodes - this.#unreachable.size;
    const hasTriedAll = this.#count >= Math.max(MIN_REJECTIONS, reachable);
    return hasTriedAll && 2 * this.#rejecting.size > reachable;
  }
}
