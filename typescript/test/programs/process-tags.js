// Prints the process IDs of two threads, and then of the main thread, which imports the package last.
import { once } from "node:events";
import { isMainThread, parentPort, Worker } from "node:worker_threads";

const identify = async () => (await import("../../dist/esm/spread/process.js")).thisProcess();

if (isMainThread) {
  const [first] = await once(new Worker(new URL(import.meta.url)), "message");
  const [second] = await once(new Worker(new URL(import.meta.url)), "message");
  console.log(JSON.stringify([first, second, await identify()]));
} else {
  parentPort.postMessage(await identify());
}
