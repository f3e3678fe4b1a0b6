"""Runs the configurations of config/proxies for failover.py, with other addresses and without TLS."""

import contextlib
from pathlib import Path

import network
import stores

CONFIGURATIONS = Path(__file__).resolve().parent.parent / "config/proxies"
FILES = {"nginx": "nginx.conf", "haproxy": "haproxy.cfg", "caddy": "Caddyfile"}
NAMES = list(FILES)


def port(name: str) -> int:
    return 8001 + NAMES.index(name)


def adapt(name: str, members: list[str]) -> str:
    text = (CONFIGURATIONS / FILES[name]).read_text()
    for number, address in enumerate(members, 1):
        text = text.replace(f"10.0.0.{number}:9001", address)
    text = text.replace("listen 443 ssl", f"listen {port(name)}")
    text = text.replace(":443 ssl crt /etc/ssl/quire/site.pem", f":{port(name)}")
    text = text.replace("https://db.example.com {", f"http://:{port(name)} {{")
    lines = text.replace("https://", "http://").splitlines(keepends=True)
    return "".join(line for line in lines if "members' TLS" not in line and "site.pem" not in line)


def start(name: str, directory: Path, running: contextlib.ExitStack, host: network.Host, members: list[str]) -> None:
    text = adapt(name, members)
    file = directory / FILES[name]
    if name == "nginx":
        paths = "".join(f"{use}_temp_path {use};" for use in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
        text = f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths}\n{text}}}"
        flags = ["-e", "stderr", "-p", str(directory), "-c"]
    elif name == "haproxy":
        flags = ["-db", "-n", "400", "-f"]
    else:
        text = "{\nadmin off\nauto_https off\n}\n" + text
        flags = ["run", "--config"]
    file.write_text(text)

    homes = [f"XDG_{kind}_HOME={directory}" for kind in ("CONFIG", "DATA")]
    running.enter_context(stores.server(directory, *host.enter, "env", *homes, name, *flags, file))
    stores.wait_until(directory, "curl", "-sf", f"http://{host.ip}:{port(name)}/readyz")
