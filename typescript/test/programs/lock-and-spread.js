// Uses a lock and a shard, and needs no permission of its own.
import { once } from "node:events";
import { Client } from "semanode";

const client = new Client();
await client.withLock("permissions", (lock) => lock.check());

let worker;
await new Promise((started) => {
  worker = client.spread("permissions", ["0"], async (_shard, { signal }) => {
    started();
    await once(signal, "abort");
  });
});
await worker.close();
await client.close();
