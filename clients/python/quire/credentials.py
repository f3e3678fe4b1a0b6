"""Certificates and tokens.

Invariant: no error and no `repr` contains a token.
"""

import contextlib
import os
import pathlib
import re
import ssl
import urllib.parse
from sqlite3 import ProgrammingError

from . import wire

Path = str | os.PathLike

FILE_OPTIONS = ("ca_file", "cert_file", "key_file", "token_file")
_URL_OPTIONS = (*FILE_OPTIONS, "host", "node_functions")


def refuse_token(text: str) -> None:
    """Fails if a URL or a path contains a token. Call it before an error can show the text."""
    if re.search(r"[?&]token=|qt_\w{8}_\w{32}", text):
        raise ProgrammingError("a URL or a path must not contain a token: use token_file or token")


def parse_url(url: str) -> tuple[list[str], str, dict[str, str]]:
    """Returns the addresses, the database and the options of a URL."""
    refuse_token(url)
    location, _, query = url.removeprefix("quire://").partition("?")
    addresses, _, database = location.rpartition("/")
    is_name = database and "\0" not in database
    hosts, options = _parse_query(query)
    members = ",".join(filter(None, [addresses, *hosts]))
    if not url.startswith("quire://") or "/" not in location or not members or not is_name:
        raise ProgrammingError(f"{url!r} is not valid: write quire://host:port,host:port/name")
    return [address.strip() for address in members.split(",")], database, options


def _parse_query(query: str) -> tuple[list[str], dict[str, str]]:
    """Returns each `host` after the `?` of a URL, and the other options."""
    hosts = []
    options = {}
    for option in filter(None, query.split("&")):
        key, _, value = option.partition("=")
        if key not in _URL_OPTIONS or not value:
            raise ProgrammingError(
                f"{option!r} is not valid in a URL: use a keyword, or {', '.join(_URL_OPTIONS)}"
            )
        if key == "host":
            hosts.append(urllib.parse.unquote(value))
        else:
            options[key] = urllib.parse.unquote(value)
    return hosts, options


class Credentials:
    """Settings of TLS, and the request with the token. The constructor reads all files."""

    def __init__(
        self,
        ca_file: Path | None = None,
        cert_file: Path | None = None,
        key_file: Path | None = None,
        token_file: Path | None = None,
        token: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
    ):
        if (cert_file is None) != (key_file is None):
            raise ProgrammingError("cert_file and key_file belong together: set both")
        if token is not None and token_file is not None:
            raise ProgrammingError("token and token_file are both set: use only one")
        if ca_file is not None or cert_file is not None:
            if ssl_context is not None:
                raise ProgrammingError("ssl_context replaces ca_file and cert_file: use only one")
            with _reading("ca_file", ca_file):
                ssl_context = ssl.create_default_context(cafile=ca_file)
        if cert_file is not None:
            with _reading("cert_file and key_file", cert_file, key_file):
                # Without a password, OpenSSL would ask for one on the terminal.
                ssl_context.load_cert_chain(cert_file, key_file, password="")
        if token_file is not None:
            with _reading("token_file", token_file):
                token = pathlib.Path(token_file).read_text("ascii", errors="replace")
        if token is not None and not re.fullmatch(r"qt_\w+", token.strip()):
            source = "the keyword token" if token_file is None else f"token_file {token_file}"
            raise ProgrammingError(f"{source} has no token: use `quire user token`")
        self.ssl_context = ssl_context
        # Both are empty if there is no token.
        self.auth_header = "" if token is None else f"Authorization: Bearer {token.strip()}\r\n"
        self.auth_frame = b"" if token is None else wire.encode_auth(token.strip())


@contextlib.contextmanager
def _reading(option: str, *paths: Path | None):
    names = ", ".join(map(str, paths))
    refuse_token(names)
    try:
        yield
    except OSError as error:
        raise ProgrammingError(f"{option} ({names}) cannot be used: {error}") from None
