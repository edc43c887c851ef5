import type { AttemptKey } from "../protocol.js";
import { drawEntropy } from "./entropy.js";

/** How many attempt numbers the cluster remembers for one client ID, starting at the lowest open one. */
const MAX_OPEN = 1024;
/** A client ID without open attempts skips fewer than this many numbers. */
const MAX_SKIP = 2 ** 30;
/** Beyond this number, another skip could exceed the integers that a JSON number represents exactly. */
const MAX_NEXT = Number.MAX_SAFE_INTEGER - MAX_SKIP;

/** The attempts of one client ID. */
class Sequence {
  readonly client = drawEntropy().toString("hex");
  /** The numbers that still await a response, in ascending order. */
  readonly open = new Set<number>();
  next: number;

  constructor(first: number) {
    this.next = first;
  }

  get lowestOpen(): number {
    if (this.open.size === 0) return this.next;
    return this.open.values().next().value as number;
  }

  get hasCapacity(): boolean {
    return this.next - this.lowestOpen < MAX_OPEN;
  }
}

/**
 * Allocates idempotency keys, so that an acquire takes effect once however often it is sent.
 *
 * Restored copies of a process have the same client IDs, and with equal numbers they would receive the same grant.
 * Random skips keep their numbers apart. The cluster reports the attempts of a copy that falls behind as finished, and
 * that copy then retires its IDs.
 */
export class Attempts {
  readonly #firstNumber: number;
  #sequences: Sequence[] = [];

  constructor(firstNumber = 1) {
    this.#firstNumber = firstNumber;
  }

  begin(): AttemptKey {
    let sequence = this.#sequences.find(({ hasCapacity }) => hasCapacity);
    if (!sequence) {
      // Long waits keep the windows of all client IDs from advancing.
      sequence = new Sequence(this.#firstNumber);
      this.#sequences.push(sequence);
    }
    if (sequence.open.size === 0) sequence.next += randomSkip();
    const number = sequence.next++;
    sequence.open.add(number);
    if (sequence.next > MAX_NEXT) this.retire(sequence.client);
    return { client: sequence.client, attempt: String(number), lowestOpen: sequence.lowestOpen };
  }

  end(key: AttemptKey): void {
    const sequence = this.#sequences.find(({ client }) => client === key.client);
    sequence?.open.delete(Number(key.attempt));
  }

  /** Stops using all existing client IDs, unless `client` is already retired. Open attempts keep their keys. */
  retire(client: string): void {
    const isInUse = this.#sequences.some((sequence) => sequence.client === client);
    if (isInUse) this.#sequences = [];
  }
}

function randomSkip(): number {
  return drawEntropy().readUInt32LE() % MAX_SKIP;
}
