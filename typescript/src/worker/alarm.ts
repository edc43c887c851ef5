import { write } from "node:fs";
import { type Scope, sleep } from "./sync.js";

const STDERR = 2;

/**
 * After two intervals, writes a warning to stderr once per interval until the scope is canceled. A process warning or
 * the console would wait for the program's event loop, which may be blocked.
 */
export async function alarm(text: string, interval: number, scope: Scope): Promise<never> {
  await sleep(interval, scope); // with a single timer, a pause of the whole process would cause a warning
  for (;;) {
    await sleep(interval, scope);
    // The write is asynchronous, because a full pipe must not stop the renewals. Its error cannot be reported.
    await new Promise((resolve) => write(STDERR, `(node:${process.pid}) SemaWarning: ${text}\n`, resolve));
  }
}
