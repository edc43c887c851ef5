"""Creates the table sema_fence, or adopts an existing one."""

from django.db import migrations, models
from django.db.backends.base.schema import BaseDatabaseSchemaEditor
from django.db.migrations.state import ProjectState

from semanode import fence
from semanode.django.models import NameField

_SCHEMAS = {"postgresql": fence.POSTGRES_SCHEMA, "mysql": fence.MYSQL_SCHEMA, "sqlite": fence.SQLITE_SCHEMA}


class CreateSharedTable(migrations.CreateModel):
    """Runs the schema that the clients of all languages expect, instead of the one that Django would generate."""

    def database_forwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        connection = schema_editor.connection
        model = to_state.apps.get_model(app_label, self.name)
        can_be_fenced = connection.vendor in _SCHEMAS
        if can_be_fenced and self.allow_migrate_model(connection.alias, model):
            schema_editor.execute(_SCHEMAS[connection.vendor])

    def database_backwards(
        self, app_label: str, schema_editor: BaseDatabaseSchemaEditor, from_state: ProjectState, to_state: ProjectState
    ) -> None:
        """Keep the table. Other programs may use it, and a new one would accept stale tokens."""


class Migration(migrations.Migration):
    initial = True
    operations = [
        CreateSharedTable(
            name="Fence",
            fields=[("resource", NameField(primary_key=True, serialize=False)), ("token", models.BigIntegerField())],
            options={"db_table": "sema_fence", "default_permissions": ()},
        ),
    ]
