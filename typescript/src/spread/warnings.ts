// The warnings of a worker.

import { monotonic } from "../clock.js";
import type { Reads } from "../reads.js";
import type { Plan } from "./plan.js";

/** How many TTLs a worker waits for a shard before it warns. After a crash, it waits for one. */
const PATIENCE_TTLS = 3;
/** A handover takes a few rounds, however short the TTL is. */
const MIN_TTL = 1000;

/** Returns the text of a warning about the worker with this name. */
export function describe(name: string, event: string): string {
  return `worker ${JSON.stringify(name)}: ${event}`;
}

export function warn(name: string, event: string): void {
  process.emitWarning(describe(name, event), "SemaWarning");
}

/** Reports the shards that their holders do not hand over. */
export class LongWaits {
  readonly #reads: Reads;
  readonly #name: string;
  /** The longest ordinary wait, and the least time between two warnings. */
  readonly #patience: number;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(reads: Reads, { name, ttl, options }: Plan) {
    this.#reads = reads;
    this.#name = name;
    this.#patience = (options.atLeast ?? 0) + PATIENCE_TTLS * Math.max(ttl, MIN_TTL);
  }

  /** Warns if a wait is too long and its lock has a holder. `waits` maps lock names to the time waited so far. */
  async check(waits: ReadonlyMap<string, number>, signal: AbortSignal): Promise<void> {
    if (monotonic() - this.#checkedAt < this.#patience) return;
    const late = [...waits].filter(([, time]) => time >= this.#patience).map(([name]) => name);
    const [example] = late.sort();
    if (example === undefined) return;

    this.#checkedAt = monotonic();
    const { holders } = await this.#reads.get(example, { signal });
    const holder = holders.find(({ expired }) => !expired);
    if (!holder) return;
    const shards = `${late.length} of its shards, such as ${JSON.stringify(example)}`;
    const cause = `whose holder ${JSON.stringify(holder.owner)} has another list or hangs`;
    warn(this.#name, `still waiting for ${shards}, ${cause}`);
  }
}
