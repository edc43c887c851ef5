// Deposits into an account in ./ledger.jsonl. Without --fence, it can lose updates.
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Client, LockLostError } from "semanode";
import { append, balances, StaleTokenError } from "./ledger.js";

/** Adds 1 to the balance and returns the result. It is unfenced if token is undefined. */
async function deposit(token: string | undefined): Promise<number> {
  // Advance the token before the read. Otherwise the previous holder could still write after it.
  if (token !== undefined) append({ token });
  const balance = balances().at(-1) ?? 0;

  await setTimeout(500); // slow work

  // Calling lock.check() here would make a late write rarer, but the process can pause right after it.
  append({ token, balance: balance + 1 });
  return balance + 1;
}

const { fence } = parseArgs({ options: { fence: { type: "boolean" } } }).values;
const client = new Client(); // reads $SEMANODE_ENDPOINTS
for (;;) {
  try {
    await client.withLock("account", { ttl: 2000 }, async ({ token }) => {
      const balance = await deposit(fence ? String(token) : undefined);
      console.log(`token ${token} wrote balance ${balance}`);
    });
  } catch (error) {
    if (!(error instanceof LockLostError || error instanceof StaleTokenError)) throw error;
    console.log(error.message);
  }
}
