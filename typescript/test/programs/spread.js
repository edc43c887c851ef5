// A worker that nothing else keeps alive. It prints once it has a shard, and must exit by itself after SIGTERM.
// With "hang", its work never ends, and SIGTERM closes the client. With "block", its work blocks the event loop.
import { once } from "node:events";
import { Client } from "semanode";

const [name, ttl, mode, ...shards] = process.argv.slice(2);
const client = new Client();
const worker = client.spread(name, shards, { ttl: Number(ttl) }, async (shard, { signal }) => {
  console.log(shard);
  if (mode === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  if (mode === "hang") await new Promise(() => {});
  else await once(signal, "abort");
});
process.once("SIGTERM", async () => {
  if (mode === "hang") await client.close({ wait: 0 });
  else await worker.close();
  console.log("closed");
});
