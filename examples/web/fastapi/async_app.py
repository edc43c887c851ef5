import asyncio
import logging
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from fastapi import FastAPI, HTTPException, Request, Response
from pydantic import NonNegativeInt
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import semanode
from models import Account, Entry
from semanode import fence

TTL = float(os.environ.get("LOCK_TTL", "10"))
client = semanode.Client()
engine = create_async_engine(os.environ["DATABASE_URL"])
app = FastAPI()


@asynccontextmanager
async def locked(*names: str) -> AsyncIterator[semanode.Lock]:
    """Lock the names for a block whose writes are all fenced."""
    first, *others = set(names)
    lock = client.lock(first, also=others, ttl=TTL, at_most=60)
    if not await lock.acquire_async(timeout=5):  # "async with" could cancel the commit
        raise HTTPException(409, "Nothing was changed. Try again.")
    try:
        yield lock
    finally:
        lock.mark_done()  # also after an error, which LockLost must not replace
        await lock.release_async()


@asynccontextmanager
async def fenced(lock: semanode.Lock) -> AsyncIterator[AsyncSession]:
    """Run the block in a transaction that begins with the token check."""
    async with AsyncSession(engine, expire_on_commit=False) as db, db.begin():
        await fence.advance_async(db, lock)
        yield db


@app.exception_handler(semanode.SemaError)
async def lock_error(request: Request, error: semanode.SemaError) -> Response:
    logging.warning("%s: %s", request.url.path, error)
    return Response("Nothing was changed. Try again.", 503)


async def fetch_interest(balance: int) -> int:
    """Simulate a slow call to another service."""
    await asyncio.sleep(0.2)
    return balance // 100


async def load(db: AsyncSession, account_id: int) -> Account:
    account = await db.get(Account, account_id)
    if account is None:
        raise HTTPException(404, "no such account")
    return account


def book(db: AsyncSession, account: Account, amount: int) -> None:
    if account.balance + amount < 0:
        raise HTTPException(400, "insufficient funds")
    db.add(account)  # an earlier session may have loaded it
    db.add(Entry(account_id=account.id, amount=amount))
    account.balance += amount


@app.post("/deposit/{account}/{amount}", status_code=204)
async def deposit(account: int, amount: NonNegativeInt) -> None:
    async with locked(f"accounts/{account}") as lock, fenced(lock) as db:
        book(db, await load(db, account), amount)


@app.post("/transfer/{source}/{target}/{amount}", status_code=204)
async def transfer(source: int, target: int, amount: NonNegativeInt) -> None:
    async with locked(f"accounts/{source}", f"accounts/{target}") as lock, fenced(lock) as db:
        book(db, await load(db, source), -amount)
        book(db, await load(db, target), amount)


@app.post("/interest/{account_id}", status_code=204)
async def pay_interest(account_id: int) -> None:
    async with locked(f"accounts/{account_id}") as lock:
        async with fenced(lock) as db:
            account = await load(db, account_id)
        interest = await fetch_interest(account.balance)  # slow, and outside any transaction
        async with fenced(lock) as db:
            book(db, account, interest)
