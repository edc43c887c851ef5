import logging
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

from fastapi import FastAPI, HTTPException, Request, Response
from pydantic import NonNegativeInt
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

import semanode
from models import Account, Entry
from semanode import fence

TTL = float(os.environ.get("LOCK_TTL", "10"))
client = semanode.Client()
engine = create_engine(os.environ["DATABASE_URL"])
app = FastAPI()


@contextmanager
def locked(*names: str) -> Iterator[semanode.Lock]:
    """Lock the names for a block whose writes are all fenced."""
    first, *others = set(names)
    with client.lock(first, also=others, ttl=TTL, wait=5, at_most=60) as lock:
        yield lock
        lock.mark_done()


@contextmanager
def fenced(lock: semanode.Lock) -> Iterator[Session]:
    """Run the block in a transaction that begins with the token check."""
    with Session(engine, expire_on_commit=False) as db, db.begin():
        fence.advance(db, lock)
        yield db


@app.exception_handler(semanode.SemaError)
async def lock_error(request: Request, error: semanode.SemaError) -> Response:
    logging.warning("%s: %s", request.url.path, error)
    status = 409 if isinstance(error, semanode.LockHeld) else 503
    return Response("Nothing was changed. Try again.", status)


def fetch_interest(balance: int) -> int:
    """Simulate a slow call to another service."""
    time.sleep(0.2)
    return balance // 100


def load(db: Session, account_id: int) -> Account:
    account = db.get(Account, account_id)
    if account is None:
        raise HTTPException(404, "no such account")
    return account


def book(db: Session, account: Account, amount: int) -> None:
    if account.balance + amount < 0:
        raise HTTPException(400, "insufficient funds")
    db.add(account)  # an earlier session may have loaded it
    db.add(Entry(account_id=account.id, amount=amount))
    account.balance += amount


@app.post("/deposit/{account}/{amount}", status_code=204)
def deposit(account: int, amount: NonNegativeInt) -> None:
    with locked(f"accounts/{account}") as lock, fenced(lock) as db:
        book(db, load(db, account), amount)


@app.post("/transfer/{source}/{target}/{amount}", status_code=204)
def transfer(source: int, target: int, amount: NonNegativeInt) -> None:
    with locked(f"accounts/{source}", f"accounts/{target}") as lock, fenced(lock) as db:
        book(db, load(db, source), -amount)
        book(db, load(db, target), amount)


@app.post("/interest/{account_id}", status_code=204)
def pay_interest(account_id: int) -> None:
    with locked(f"accounts/{account_id}") as lock:
        with fenced(lock) as db:
            account = load(db, account_id)
        interest = fetch_interest(account.balance)  # slow, and outside any transaction
        with fenced(lock) as db:
            book(db, account, interest)
