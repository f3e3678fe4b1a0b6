"""One program of Django, on each store's back end."""

# Django has no annotations.
# mypy: disable-error-code="import-untyped, misc"

import operator
import urllib.parse
from functools import partial
from typing import Any

import django
from django.conf import settings
from django.db import connections, models, transaction
from django.db.utils import ConnectionHandler

from . import samples
from .databases import Database
from .trial import PARITY, Rows, Trial, Work

settings.configure()
django.setup()

values = operator.attrgetter(*samples.COLUMNS)


class Item(models.Model):
    id = models.BigAutoField(primary_key=True)
    name = models.TextField()
    quantity = models.BigIntegerField()
    price = models.FloatField()
    day = models.TextField()

    class Meta:
        app_label = "shop"
        db_table = "item"


def connect(trial: Trial, database: Database) -> Any:
    """Makes a database the default one."""
    url = urllib.parse.urlsplit(database.url)
    user, _, address = url.netloc.rpartition("@")
    host, _, port = address.rpartition(":")
    options = trial.store.pick(
        quire={"ENGINE": "quire.django", "HOST": address, "NAME": database.name},
        postgres={"ENGINE": "django.db.backends.postgresql", "HOST": host, "PORT": port, "NAME": database.name},
        file={"ENGINE": "django.db.backends.sqlite3", "NAME": url.path},
    )
    connection = ConnectionHandler({"default": options | {"USER": user}})["default"]
    connections["default"] = connection
    trial.cleanup.callback(connection.close)
    connection.ensure_connection()
    return connection


def load(trial: Trial) -> Rows:
    connect(trial, trial.sample(samples.items))
    with trial.timed():
        loaded = list(Item.objects.all())
    return map(values, loaded)


def add(trial: Trial, is_bulk: bool) -> Rows:
    database = trial.new(samples.ITEM)
    connect(trial, database)
    added = [Item(**fields) for fields in samples.fields_without_id(trial.size)]
    with trial.timed(), transaction.atomic():
        if is_bulk:
            Item.objects.bulk_create(added)
        else:
            for item in added:
                item.save()
    # Each object must have got the id of its own row.
    return [*map(values, added), *database.read("item")]


def introspect(trial: Trial) -> Rows:
    """Asks for each table what the command `inspectdb` asks."""
    connection = connect(trial, trial.sample(samples.linked_tables))
    schema = connection.introspection
    rows = []
    with connection.cursor() as cursor, trial.timed():
        for table in schema.table_names(cursor):
            columns = [column.name for column in schema.get_table_description(cursor, table)]
            constraints = schema.get_constraints(cursor, table).values()
            indexes = [constraint["columns"] for constraint in constraints if constraint["index"]]
            key = schema.get_primary_key_columns(cursor, table)
            rows.append((table, columns, key, indexes, schema.get_relations(cursor, table)))
    return rows


WORKS = [
    Work("Django: load objects", 20_000, load, PARITY),
    Work("Django: add objects with `bulk_create`", 10_000, partial(add, is_bulk=True), PARITY),
    Work("Django: add objects with `save`", 1_000, partial(add, is_bulk=False), PARITY),
    Work("Django: reflect tables", 100, introspect, PARITY),
]
