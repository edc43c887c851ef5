import time

from django.core.exceptions import BadRequest
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.views.decorators.http import require_POST

from bank.locking import locked
from bank.models import Account, Entry
from semanode.django import fenced_atomic


def fetch_interest(balance: int) -> int:
    """Simulate a slow call to another service."""
    time.sleep(0.2)
    return balance // 100


def load(account_id: int) -> Account:
    return get_object_or_404(Account, pk=account_id)


def book(account: Account, amount: int) -> None:
    if account.balance + amount < 0:
        raise BadRequest("insufficient funds")
    Entry.objects.create(account=account, amount=amount)
    account.balance += amount
    account.save()


@require_POST
def deposit(request: HttpRequest, account: int, amount: int) -> HttpResponse:
    with locked(f"accounts/{account}") as lock, fenced_atomic(lock):
        book(load(account), amount)
    return HttpResponse(status=204)


@require_POST
def transfer(request: HttpRequest, source: int, target: int, amount: int) -> HttpResponse:
    with locked(f"accounts/{source}", f"accounts/{target}") as lock, fenced_atomic(lock):
        book(load(source), -amount)
        book(load(target), amount)
    return HttpResponse(status=204)


@transaction.non_atomic_requests
@require_POST
def pay_interest(request: HttpRequest, account_id: int) -> HttpResponse:
    with locked(f"accounts/{account_id}") as lock:
        with fenced_atomic(lock, durable=True):
            account = load(account_id)
        interest = fetch_interest(account.balance)  # slow, and outside any transaction
        with fenced_atomic(lock, durable=True):
            book(account, interest)
    return HttpResponse(status=204)


urlpatterns = [
    path("deposit/<int:account>/<int:amount>", deposit),
    path("transfer/<int:source>/<int:target>/<int:amount>", transfer),
    path("interest/<int:account_id>", pay_interest),
]
