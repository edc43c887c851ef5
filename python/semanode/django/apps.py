"""The configuration of the app."""

from django.apps import AppConfig
from django.db import connections, router
from django.db.migrations.loader import MigrationLoader
from django.db.models.signals import pre_migrate

from semanode import fence


class SemanodeConfig(AppConfig):
    name = "semanode.django"
    label = "semanode"
    verbose_name = "Sema"

    def ready(self) -> None:
        pre_migrate.connect(_create_unmigrated_table, sender=self)


def _create_unmigrated_table(app_config: AppConfig, using: str, **_: object) -> None:
    """Create the table in MySQL and MariaDB if migrations are disabled, as with `pytest --no-migrations`.

    Django would otherwise derive it from the model, which has neither their binary key nor their column `version`.
    """
    connection = connections[using]
    migrations_module, _is_explicit = MigrationLoader.migrations_module(app_config.label)
    if migrations_module is not None or connection.vendor != "mysql":
        return
    model = app_config.get_model("Fence")
    if not router.allow_migrate_model(using, model):
        return
    if model._meta.db_table in connection.introspection.table_names():
        return  # even IF NOT EXISTS needs the privilege to create tables
    with connection.cursor() as cursor:
        cursor.execute(fence.MYSQL_SCHEMA)
