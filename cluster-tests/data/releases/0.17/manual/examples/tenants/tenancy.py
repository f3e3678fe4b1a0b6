#!/usr/bin/env python3
"""Manages a database for each tenant. A tenant then uses its database directly, with its own token.

The service runs the program `quire`, which finds the cluster and the admin's token in QUIRE_SERVER and
QUIRE_TOKEN_FILE."""

import argparse
import json
import re
import subprocess
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

TEMPLATE = "template"
# This user has the role write on t_*. Each tenant gets one of its tokens, limited to one database.
USER = "tenants"
BODY_BYTES_MAX = 4096


class Refused(Exception):
    """A request has failed. The message says why, and whether anything was changed."""


class Tenants:
    def __init__(self, program: str, migrations: str) -> None:
        self.program = program
        self.migrations = migrations

    def quire(self, *words: str) -> str:
        done = subprocess.run([self.program, *words], capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Refused(done.stderr.strip())
        return done.stdout.strip()

    def create(self, name: str) -> dict[str, str]:
        database = database_of(name)
        # The copy fails if the name is taken. So nobody gets a token for another tenant's data.
        self.quire("database", "copy", TEMPLATE, database)
        # A migration of all tenants may have ended while the template was being copied.
        self.quire("migrate", database, self.migrations)
        return {"database": database, "token": self.quire("user", "token", USER, "--database", database)}

    def migrate(self) -> dict[str, str]:
        # The template comes first, so that new tenants are not behind.
        self.quire("migrate", TEMPLATE, self.migrations)
        return {"result": self.quire("migrate", "t_*", self.migrations).splitlines()[-1]}

    def restore(self, name: str, as_of: str) -> dict[str, str]:
        database = database_of(name)
        result = self.quire("restore", database, f"--as-of={as_of}", "--replace")
        # The tenant is back with the schema of that time.
        self.quire("migrate", database, self.migrations)
        return {"result": result}


def database_of(name: str) -> str:
    # A name with `*` would make a command act on a whole set.
    if not re.fullmatch(r"[a-z0-9]{1,40}", name):
        raise Refused("a tenant's name has up to 40 small letters and digits")
    return f"t_{name}"


def serve(tenants: Tenants, port: int) -> None:
    routes: dict[str, Callable[..., dict[str, str]]] = {
        "/create": tenants.create,
        "/migrate": tenants.migrate,
        "/restore": tenants.restore,
    }

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            # Each browser sends this header. No web page may manage tenants.
            if "Origin" in self.headers or self.path not in routes:
                return self.answer(404, {"error": f"the routes are {', '.join(routes)}"})
            try:
                length = min(int(self.headers.get("Content-Length", 0)), BODY_BYTES_MAX)
                self.answer(200, routes[self.path](**json.loads(self.rfile.read(length) or "{}")))
            except (Refused, TypeError, ValueError) as error:
                self.answer(400, {"error": str(error)})

        def answer(self, status: int, content: Any) -> None:
            body = f"{json.dumps(content)}\n".encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", port), Handler) as server:
        print(f"the service is at http://127.0.0.1:{port}", flush=True)
        server.serve_forever()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("migrations", help="the folder of SQL files")
    parser.add_argument("--quire", default="quire", help="the program quire")
    parser.add_argument("--port", type=int, default=8000)
    arguments = parser.parse_args()
    serve(Tenants(arguments.quire, arguments.migrations), arguments.port)


if __name__ == "__main__":
    main()
