// The clients of all languages must agree on the results in this file, and tests/conformance/spread.json has their common test
// cases. A client with another assignment must use another group name, or some shards would have no worker.

import { createHash } from "node:crypto";

export const MAX_OWNER_BYTES = 256;
/** The number of pairs that `assign` hashes or sorts between two pauses. They take a few milliseconds. */
const PAIRS_PER_TURN = 1000;

interface Pair {
  readonly hash: string;
  readonly shard: string;
  readonly worker: string;
}

export function shardName(name: string, shard: string): string {
  return `${name}/shards/${shard}`;
}

export function workerName(name: string, key: string): string {
  return `${name}/workers/${key}`;
}

/**
 * Returns the semaphore that the workers with these shards hold. Each list has its own group, so no shard is assigned to a
 * worker that does not know it.
 */
export function groupName(name: string, shards: readonly string[]): string {
  // The default order is that of UTF-16, which differs from the order of bytes.
  const sorted = shards.map((shard) => Buffer.from(shard)).sort(Buffer.compare);
  return `${name}/groups/${sha256(sorted.join("\n")).slice(0, 16)}`;
}

/** Returns the owner that identifies a worker in its group. The key is ASCII. */
export function memberOwner(owner: string, key: string): string {
  const suffix = `#${key}`;
  const prefix = new Uint8Array(MAX_OWNER_BYTES - suffix.length);
  const { read } = new TextEncoder().encodeInto(owner, prefix); // only whole characters
  return owner.slice(0, read) + suffix;
}

/**
 * Returns the worker of each shard. The shares differ by at most one, and few shards move if a worker joins or leaves. It
 * goes through all pairs of a shard and a worker in the order of their hashes, and skips assigned shards and full workers.
 * It awaits `pause` regularly, which must yield to the event loop.
 */
export async function assign(
  shards: readonly string[],
  workers: readonly string[],
  pause: () => Promise<void>,
): Promise<Map<string, string>> {
  const least = Math.floor(shards.length / workers.length);
  let extra = shards.length % workers.length; // the number of workers that may still get one more
  const loads = new Map<string, number>();
  const workerOf = new Map<string, string>();
  for await (const pairs of sortedPairs(shards, workers, pause)) {
    for (const { shard, worker } of pairs) {
      const load = loads.get(worker) ?? 0;
      const takesExtra = load === least && extra > 0;
      const hasCapacity = load < least || takesExtra;
      if (workerOf.has(shard) || !hasCapacity) continue;
      if (takesExtra) extra--;
      loads.set(worker, load + 1);
      workerOf.set(shard, worker);
    }
  }
  return workerOf;
}

/** Yields all pairs in the order of their hashes. One long sort could not pause, so it sorts a bucket for each first byte. */
async function* sortedPairs(shards: readonly string[], workers: readonly string[], pause: () => Promise<void>) {
  let sincePause = 0;
  const pace = async (pairs: number) => {
    sincePause += pairs;
    if (sincePause < PAIRS_PER_TURN) return;
    sincePause = 0;
    await pause();
  };

  const buckets = Array.from({ length: 256 }, (): Pair[] => []);
  for (const shard of shards) {
    for (const worker of workers) {
      const hash = sha256(`${worker}\n${shard}`);
      const firstByte = Number.parseInt(hash.slice(0, 2), 16);
      buckets[firstByte]?.push({ hash, shard, worker });
    }
    await pace(workers.length);
  }
  for (const bucket of buckets) {
    yield bucket.sort((a, b) => (a.hash < b.hash ? -1 : 1));
    await pace(bucket.length);
  }
}

function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}
