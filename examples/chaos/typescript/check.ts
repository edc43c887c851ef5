// Fails if the balance in ./ledger.jsonl differs from the number of deposits, or there are none.
import { balances } from "./ledger.js";

const deposits = balances();
const balance = deposits.at(-1) ?? 0;
console.log(`balance ${balance} after ${deposits.length} deposits`);
process.exitCode = balance > 0 && balance === deposits.length ? 0 : 1;
