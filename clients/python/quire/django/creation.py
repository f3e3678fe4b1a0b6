"""Databases for Django's test runner. They are made, copied and dropped over HTTP."""

import contextlib
import sys

from django.db.backends.base.creation import BaseDatabaseCreation  # type: ignore[import-untyped]

from ..members import Members
from .settings import addresses_of, credentials_of


class DatabaseCreation(BaseDatabaseCreation):  # type: ignore[misc]
    @staticmethod
    def is_in_memory_db(database_name: object) -> bool:
        return False

    def _members(self) -> contextlib.closing[Members]:
        settings = self.connection.settings_dict
        seconds = settings["OPTIONS"].get("failover_timeout", 30.0)
        return contextlib.closing(Members(addresses_of(settings), credentials_of(settings), seconds))

    def _create_test_db(self, verbosity: int, autoclobber: bool, keepdb: bool = False) -> str:
        name: str = self._get_test_db_name()
        with self._members() as members:
            if members.call("PUT", f"/db/{name}")["created"] or keepdb:
                return name
            question = f"Type 'yes' to delete the test database '{name}', or 'no' to cancel: "
            if not autoclobber and input(question) != "yes":
                self.log("Tests cancelled.")
                sys.exit(1)
            members.call("DELETE", f"/db/{name}")
            members.call("PUT", f"/db/{name}")
        return name

    def _clone_test_db(self, suffix: str, verbosity: int, keepdb: bool = False) -> None:
        source, target = self.connection.settings_dict["NAME"], self.get_test_db_clone_settings(suffix)["NAME"]
        with self._members() as members:
            if not keepdb or target not in members.call("GET", "/db")["databases"]:
                copy = members.send("GET", f"/db/{source}/backup")
                members.send("PUT", f"/db/{target}/backup?replace", copy)

    def _destroy_test_db(self, test_database_name: str, verbosity: int) -> None:
        with self._members() as members:
            members.call("DELETE", f"/db/{test_database_name}")
