import { monotonic } from "../clock.js";
import type { Fields } from "../protocol.js";
import type { Failure } from "./failure.js";
import type { Node } from "./nodes.js";

/** One request of a call to one node. It has no time limit of its own. */
export abstract class Try {
  readonly node: Node;
  readonly began = monotonic();
  /** How long the node may hold the request back. */
  wait = 0;
  /** A waiter has left this endpoint recently and has come back, so no faster node is available. */
  toleratesDelay = false;
  /** The body of a read is arriving, and may be large. */
  downloading = false;
  /** The node to which this one has forwarded the request, if the client can use it. */
  leader: Node | undefined;
  /** Why the next try is due. This one may still get a response. */
  failure: Failure | undefined;
  /** Wakes the call that waits for this try. */
  wake: (() => void) | undefined;

  abstract readonly response: Promise<Fields>;
  /** When the request was written. It is undefined while the try is connecting. */
  abstract readonly sentAt: number | undefined;

  constructor(node: Node) {
    this.node = node;
  }

  /** The request may take effect. */
  get sent(): boolean {
    return this.sentAt !== undefined;
  }

  abstract abort(): void;

  /** Keeps later calls away from the connection, if they would share it. */
  suspect(): void {}

  /** Makes the next try due. */
  fail(failure: Failure): void {
    this.failure = failure;
    this.wake?.();
  }
}
