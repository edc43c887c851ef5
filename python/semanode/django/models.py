"""The table sema_fence as a model, so that Django empties it together with the data, as it does between tests."""

from __future__ import annotations  # Django's fields are generic only in the type stubs

from typing import TYPE_CHECKING

from django.db import models

if TYPE_CHECKING:

    class _TextField(models.TextField[str, str]): ...
else:
    _TextField = models.TextField  # it is generic only in the type stubs


class NameField(_TextField):
    """The name of a lock, which MySQL and MariaDB store as bytes."""

    def from_db_value(self, value: str | bytes | None, expression: object, connection: object) -> str | None:
        return value.decode() if isinstance(value, bytes) else value


class Fence(models.Model):
    """The highest token that has passed the check for a name. Deleting a row makes its stale tokens valid again."""

    resource = NameField(primary_key=True)
    token: models.BigIntegerField[int, int] = models.BigIntegerField()

    class Meta:
        db_table = "sema_fence"
        default_permissions = ()
