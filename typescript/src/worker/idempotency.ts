import { randomUUID } from "node:crypto";
import type { AttemptKey } from "../protocol.js";

/** How many attempt numbers the cluster remembers for one client ID, starting at the lowest open one. */
const MAX_OPEN = 1024;

/** The attempts of one client ID. */
class Sequence {
  readonly client = randomUUID();
  /** The numbers that still await a response, in ascending order. */
  readonly open = new Set<number>();
  next = 1;

  get lowestOpen(): number {
    if (this.open.size === 0) return this.next;
    return this.open.values().next().value as number;
  }

  get hasCapacity(): boolean {
    return this.next - this.lowestOpen < MAX_OPEN;
  }
}

/** Allocates idempotency keys, so that an acquire takes effect once however often it is sent. */
export class Attempts {
  readonly #sequences: Sequence[] = [];

  begin(): AttemptKey {
    let sequence = this.#sequences.find(({ hasCapacity }) => hasCapacity);
    if (!sequence) {
      // Long waits keep the windows of all client IDs from advancing.
      sequence = new Sequence();
      this.#sequences.push(sequence);
    }
    const number = sequence.next++;
    sequence.open.add(number);
    return { client: sequence.client, attempt: String(number), lowestOpen: sequence.lowestOpen };
  }

  end(key: AttemptKey): void {
    const sequence = this.#sequences.find(({ client }) => client === key.client);
    sequence?.open.delete(Number(key.attempt));
  }
}
