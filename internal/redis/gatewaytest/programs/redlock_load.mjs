// Takes and releases different locks with redlock over one connection, and prints the results as JSON.
//
//   redlock_load.mjs URL burst COUNT             COUNT locks at once
//   redlock_load.mjs URL loop TASKS SECONDS      TASKS loops, measured for SECONDS after a second of warm-up
//   redlock_load.mjs URL steady RATE SECONDS     RATE locks per second, however long each takes
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock from "redlock";

const [url, mode] = process.argv.slice(2);
const [count, seconds] = process.argv.slice(4).map(Number);
const client = new Redis(url);
const redlock = new Redlock([client]);
const prefix = randomUUID();
const result = { cycles: 0, failures: 0, disconnects: 0, rate: 0, lastSlow: 0 };
client.on("close", () => result.disconnects++);

/** @param {number} name */
async function cycle(name) {
  try {
    await (await redlock.acquire([`${prefix}/${name}`], 600_000)).release();
    result.cycles++;
  } catch {
    result.failures++;
  }
}

if (mode === "burst") {
  await Promise.all(Array.from({ length: count }, (_, name) => cycle(name)));
} else if (mode === "loop") {
  let running = true;
  const tasks = Array.from({ length: count }, async (_, name) => {
    while (running) await cycle(name);
  });
  await sleep(1000);
  const [before, began] = [result.cycles, performance.now()];
  await sleep(1000 * seconds);
  result.rate = (1000 * (result.cycles - before)) / (performance.now() - began);
  running = false;
  await Promise.all(tasks);
} else {
  const cycles = [];
  const began = performance.now();
  for (let name = 0; name < count * seconds; name++) {
    await sleep(Math.max(0, began + (1000 * name) / count - performance.now()));
    const start = performance.now();
    cycles.push(
      cycle(name).then(() => {
        const end = performance.now();
        if (end - start > 1000) result.lastSlow = (end - began) / 1000;
      }),
    );
  }
  await Promise.all(cycles);
}
console.log(JSON.stringify(result));
client.disconnect();
