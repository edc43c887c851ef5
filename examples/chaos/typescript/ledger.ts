// The ledger is an append-only local file with one JSON entry per line.
//
// Node.js cannot lock a file to compare a token and write in one step. Appends are atomic and ordered, so the
// comparison happens on reading instead: an entry is void if an earlier one has a higher token.
import { appendFileSync, readFileSync } from "node:fs";

const path = "ledger.jsonl";

export interface Entry {
  /** The writer's fencing token in decimal. Entries without a token are never void. */
  token?: string;
  /** The balance after a deposit. An entry without a balance only advances the token. */
  balance?: number;
}

export class StaleTokenError extends Error {}

/** Returns the entries that are not void. */
function read(): Entry[] {
  const lines = readFileSync(path, { encoding: "utf8", flag: "a+" }).split("\n").slice(0, -1);
  const entries: Entry[] = [];
  let highest = 0n;
  for (const line of lines) {
    const entry: Entry = JSON.parse(line);
    if (entry.token !== undefined) {
      if (BigInt(entry.token) < highest) continue;
      highest = BigInt(entry.token);
    }
    entries.push(entry);
  }
  return entries;
}

/** Appends an entry, and throws a StaleTokenError if it is void. */
export function append(entry: Entry): void {
  appendFileSync(path, `${JSON.stringify(entry)}\n`);
  if (!read().some(({ token, balance }) => token === entry.token && balance === entry.balance)) {
    throw new StaleTokenError(`token ${entry.token} is stale`);
  }
}

/** Returns the balance after each deposit, oldest first. */
export function balances(): number[] {
  return read().flatMap((entry) => entry.balance ?? []);
}
