import { monotonic } from "../clock.js";
import type { Node } from "./nodes.js";
import { jitter } from "./retry.js";
import type { Stream } from "./stream.js";
import { FIRST_PAUSE, MAX_STREAM_PAUSE, STREAM_REJECTION_PAUSE } from "./timeouts.js";

/**
 * The times after failures in which no stream to a node is opened. HTTP/1.1 cannot carry the renewals of thousands of
 * locks, so a pause starts short if streams are known to work, and grows only with further failures.
 */
export class StreamPauses {
  readonly #pauses = new WeakMap<Node, { length: number; until: number }>();

  isPaused(node: Node): boolean {
    const pause = this.#pauses.get(node);
    return pause !== undefined && monotonic() < pause.until;
  }

  /** `streamsWork` is whether any stream to this cluster has been established. */
  noteFailure({ node, established, opened }: Stream, streamsWork: boolean): void {
    const now = monotonic();
    const previous = this.#pauses.get(node);
    const lasted = established && now - opened > STREAM_REJECTION_PAUSE;
    let length = streamsWork ? FIRST_PAUSE : STREAM_REJECTION_PAUSE;
    if (previous && !lasted) {
      const longest = established ? STREAM_REJECTION_PAUSE : MAX_STREAM_PAUSE;
      length = Math.min(2 * previous.length, longest);
    }
    this.#pauses.set(node, { length, until: now + jitter(length) });
  }
}
