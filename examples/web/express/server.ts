import { setTimeout as sleep } from "node:timers/promises";
import express, { type NextFunction, type Request, type Response } from "express";
import type pg from "pg";
import { LockHeldError, SemaError } from "semanode";
import { fenced, locked } from "./locking.js";

interface Account {
  id: bigint;
  balance: bigint;
}

function httpError(status: number, message: string): Error {
  return Object.assign(new Error(message), { status });
}

function integer(text: string): bigint {
  if (!/^\d+$/.test(text)) throw httpError(400, "expected a non-negative integer");
  return BigInt(text); // so that "01" and "1" take the same lock
}

/** Simulates a slow call to another service. */
async function fetchInterest(balance: bigint): Promise<bigint> {
  await sleep(200);
  return balance / 100n;
}

async function load(db: pg.PoolClient, id: bigint): Promise<Account> {
  const { rows } = await db.query("SELECT balance FROM account WHERE id = $1", [id]);
  if (rows.length === 0) throw httpError(404, "no such account");
  return { id, balance: BigInt(rows[0].balance) };
}

async function book(db: pg.PoolClient, account: Account, amount: bigint): Promise<void> {
  const balance = account.balance + amount;
  if (balance < 0) throw httpError(400, "insufficient funds");
  await db.query("INSERT INTO ledger (account_id, amount) VALUES ($1, $2)", [account.id, amount]);
  await db.query("UPDATE account SET balance = $2 WHERE id = $1", [account.id, balance]);
}

const app = express();

app.post("/deposit/:account/:amount", async ({ params }, response) => {
  const [account, amount] = [params.account, params.amount].map(integer);
  await locked([`accounts/${account}`], async (lock) => {
    await fenced(lock, async (db) => book(db, await load(db, account), amount));
  });
  response.sendStatus(204);
});

app.post("/transfer/:source/:target/:amount", async ({ params }, response) => {
  const [source, target, amount] = [params.source, params.target, params.amount].map(integer);
  await locked([`accounts/${source}`, `accounts/${target}`], async (lock) => {
    await fenced(lock, async (db) => {
      await book(db, await load(db, source), -amount);
      await book(db, await load(db, target), amount);
    });
  });
  response.sendStatus(204);
});

app.post("/interest/:account", async ({ params }, response) => {
  const id = integer(params.account);
  await locked([`accounts/${id}`], async (lock) => {
    const account = await fenced(lock, (db) => load(db, id));
    const interest = await fetchInterest(account.balance); // slow, and outside any transaction
    await fenced(lock, (db) => book(db, account, interest));
  });
  response.sendStatus(204);
});

app.use((error: unknown, request: Request, response: Response, next: NextFunction) => {
  if (!(error instanceof SemaError)) return next(error);
  console.warn(`${request.path}: ${error.message}`);
  response.status(error instanceof LockHeldError ? 409 : 503).send("Nothing was changed. Try again.");
});

const server = app.listen(Number(process.env.PORT ?? 8000), "127.0.0.1");
process.once("SIGTERM", () => server.close()); // the process exits when all work has ended
