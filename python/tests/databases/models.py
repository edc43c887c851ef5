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
def sqlalchemy_model() -> Any:
    from sqlalchemy import Column, Integer, orm

    class Account(orm.declarative_base()):
        __tablename__ = "account"
        id = Column(Integer, primary_key=True)
        balance = Column(Integer)

    return Account
