"""Reads an entry of Django's `DATABASES`."""

from typing import Any

from ..credentials import FILE_OPTIONS, Credentials
from ..link import DEFAULT_PORT, parse_address


def addresses_of(settings: dict[str, Any]) -> list[str]:
    """`HOST` lists members, with commas between them. `PORT` is for those without a port."""
    addresses = []
    for host in (settings["HOST"] or "127.0.0.1").split(","):
        target = parse_address(host.strip(), settings["PORT"] or DEFAULT_PORT)
        if isinstance(target, tuple):
            name, port = target
            target = f"[{name}]:{port}" if ":" in name else f"{name}:{port}"
        addresses.append(target)
    return addresses


def credentials_of(settings: dict[str, Any]) -> Credentials:
    given = {name: settings["OPTIONS"].get(name) for name in (*FILE_OPTIONS, "token", "ssl_context")}
    if settings["PASSWORD"]:
        given["token"] = settings["PASSWORD"]
    return Credentials(**given)
