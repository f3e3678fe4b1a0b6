"""`manage.py dbshell`, which runs `quire sql`.

Invariant: a token reaches the shell through a pipe, and never by a command line, a variable or a disk.
"""

import os
import subprocess
from typing import Any

from django.core.management import CommandError  # type: ignore[import-untyped]
from django.db.backends.base.client import BaseDatabaseClient  # type: ignore[import-untyped]

from .settings import addresses_of, credentials_of


class DatabaseClient(BaseDatabaseClient):  # type: ignore[misc]
    executable_name = "quire"

    @classmethod
    def settings_to_cmd_args_env(
        cls, settings_dict: dict[str, Any], parameters: list[str]
    ) -> tuple[list[str], None]:
        command = [cls.executable_name, "sql", "--server", ",".join(addresses_of(settings_dict))]
        for name in ("ca_file", "token_file"):
            if path := settings_dict["OPTIONS"].get(name):
                command += [f"--{name.replace('_', '-')}", os.fspath(path)]
        return [*command, settings_dict["NAME"], *parameters], None

    def runshell(self, parameters: list[str]) -> None:
        settings = self.connection.settings_dict
        options = settings["OPTIONS"]
        if options.get("cert_file"):
            raise CommandError("quire sql takes no client certificate: use a token in place of cert_file.")

        token = settings["PASSWORD"] or options.get("token")
        if not token or _has_flag(parameters, "--token-file") or _has_flag(parameters, "--control"):
            super().runshell(parameters)
            return

        # Without a CA the shell would send the token as plain text.
        has_ca = options.get("ca_file") or os.environ.get("QUIRE_CA_FILE") or _has_flag(parameters, "--ca-file")
        if credentials_of(settings).ssl_context is not None and not has_ca:
            raise CommandError("quire sql cannot use ssl_context: run dbshell -- --ca-file FILE.")

        reading, writing = os.pipe()
        try:
            with open(writing, "w") as pipe:
                pipe.write(token)
            command, _ = self.settings_to_cmd_args_env(settings, ["--token-file", f"/dev/fd/{reading}", *parameters])
            subprocess.run(command, pass_fds=[reading], check=True)
        finally:
            os.close(reading)


def _has_flag(parameters: list[str], flag: str) -> bool:
    return any(parameter.partition("=")[0] == flag for parameter in parameters)
