// Fails if the balance in ./ledger.jsonl differs from the number of deposits.
import { balances } from "./ledger.js";

const deposits = balances();
const balance = deposits.at(-1) ?? 0;
console.log(`balance ${balance} after ${deposits.length} deposits`);
process.exitCode = balance === deposits.length ? 0 : 1;
