// Holds locks for `make overload`, with one client and default settings. It prints a line once it has them all. When
// its standard input ends, it prints the losses as JSON and exits.
//
// Usage: node bench/holders.js ENDPOINTS LOCKS TTL_SECONDS [CA CERT KEY]
//        node bench/holders.js --version
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, SemaError } from "semanode";

/** @typedef {import("semanode").Lock} Lock */

/** How long the final check retries while the cluster does not respond, in milliseconds. */
const checkTime = 20_000;

/**
 * Returns whether the cluster still has the grant, or null if it does not respond before the deadline.
 * @param {Client} client
 * @param {Lock} lock
 * @param {number} deadline
 * @returns {Promise<boolean | null>}
 */
async function stillHeld(client, lock, deadline) {
  while (performance.now() < deadline) {
    try {
      const { holders } = await client.get(lock.name);
      return holders.some((holder) => holder.token === lock.token && !holder.expired);
    } catch (error) {
      if (!(error instanceof SemaError)) throw error;
      await sleep(100);
    }
  }
  return null;
}

/**
 * @param {Client} client
 * @param {Lock[]} locks
 * @returns {Promise<{ reported: number, gone: number, unchecked: number, cause: string }>}
 */
async function countLosses(client, locks) {
  const deadline = performance.now() + checkTime;
  const states = await Promise.all(locks.map((lock) => stillHeld(client, lock, deadline)));
  const lost = locks.filter((lock) => lock.signal.aborted);
  return {
    reported: lost.length,
    gone: states.filter((state) => state === false).length,
    unchecked: states.filter((state) => state === null).length,
    cause: String(lost[0]?.signal.reason ?? ""),
  };
}

const args = process.argv.slice(2);
if (args[0] === "--version") {
  console.log(`Node.js ${process.versions.node}`);
} else if ([3, 6].includes(args.length)) {
  const [endpoints, count, seconds, ca, cert, key] = args;
  const client = new Client({ endpoints, ca, cert, key });
  const locks = [];
  for (let i = 0; i < Number(count); i++) {
    locks.push(await client.lock(`holder/TypeScript/${i}`, { ttl: 1000 * Number(seconds) }));
  }
  console.log("the holders are ready");
  await text(process.stdin);
  console.log(JSON.stringify(await countLosses(client, locks)));
} else {
  throw new RangeError("usage: node bench/holders.js ENDPOINTS LOCKS TTL_SECONDS [CA CERT KEY]");
}
process.exit(0);
