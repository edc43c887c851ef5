"""The configuration of the app."""

from django.apps import AppConfig


class SemanodeConfig(AppConfig):
    name = "semanode.django"
    label = "semanode"
    verbose_name = "Sema"
