"""The table account as a model of each ORM."""

from functools import cache
from typing import Any

from databases.drivers import set_up_django


@cache
def django_model() -> Any:
    set_up_django()
    from django.db import models

    class Account(models.Model):
        balance = models.IntegerField()

        class Meta:
            app_label = "bank"
            db_table = "account"

    return Account


@cache
def django_entry_model() -> Any:
    """Return a model with a foreign key to the account. It has no table."""
    from django.db import models

    class Entry(models.Model):
        account = models.ForeignKey(django_model(), models.DO_NOTHING)

        class Meta:
            app_label = "bank"

    return Entry


@cache
def sqlalchemy_model() -> Any:
    from sqlalchemy import Column, Integer, orm

    class Account(orm.declarative_base()):
        __tablename__ = "account"
        id = Column(Integer, primary_key=True)
        balance = Column(Integer)

    return Account
