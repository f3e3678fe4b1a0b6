"""Records what a release offers and stores, for the tests in tests/processes/releases.rs.

    record.py PROGRAM SOURCE FOLDER

PROGRAM is the release's `quire`, built from SOURCE. FOLDER is cluster-tests/data/releases/VERSION.
Never change a release's files later. To record one:

1. Add its new features to the calls below, and run this script. It stores commands, flags, settings, routes,
   metrics and JSON keys, and the directories of three killed members with a backup.
2. Run rust_api.py. It writes a program that uses each public Rust item with its types.
3. Copy examples/ and crates/events/examples/. List them and api.rs in crates/quire/examples/releases.rs.
4. Remove the checks that the release itself fails, such as `Send` of a type that is not. Repeat the last
   command until it removes no line.

    to=cluster-tests/data/releases/VERSION
    mkdir $to && pip install -r cluster-tests/releases/requirements.txt
    python3 cluster-tests/releases/record.py target/release/quire . $to
    python3 cluster-tests/releases/rust_api.py . > $to/api.rs
    cargo build -p quire --example releases --message-format json |
        python3 cluster-tests/releases/rust_api.py --prune $to/api.rs
"""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

Call = dict[str, Any]
PROGRAM, SOURCE, FOLDER = (Path(it).resolve() for it in sys.argv[1:4])
SERVERS = "unix:1.sock,unix:2.sock,unix:3.sock"
ROWS = "SELECT id, name, price, hex(photo) FROM item ORDER BY id"
ORDER = "INSERT INTO item(name) VALUES('once') RETURNING id"
ONE = {"sql": "SELECT ?", "args": [{"type": "integer", "value": "41"}]}
PIPELINE = json.dumps({"requests": [{"type": "execute", "stmt": ONE}, {"type": "close"}]})


def run(line: str, *more: str, exact: bool = False) -> Call:
    return {"run": [*line.split(), *more], "exact": exact}


def http(line: str, body: str = "", *headers: str, exact: bool = False) -> Call:
    return {"http": line, "body": body, "headers": list(headers), "exact": exact}


FIRST = [
    http("PUT /db/shop"),
    http("PUT /db/shop/changes", '{"keep_seconds": 3000000000}'),
    run("sql shop", "CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT, price REAL, photo BLOB)"),
    run("sql shop", "INSERT INTO item VALUES(1, 'tea', 3.5, x'00ff'), (2, 'Käse', NULL, NULL)"),
    run("sql main", "INSERT INTO note(text) VALUES('through the gate')"),
    http("PUT /db/large"),
    run("sql large", "CREATE TABLE t AS SELECT printf('%.*c', 1500000, 'x') AS text"),
    run("user add root --role admin"),
    run("user add reader --role shop=read --password-file password"),
]
# These writes are only in the log when the members are killed.
LAST = [
    run("sql shop", "UPDATE item SET price = 4 WHERE id = 1"),
    http("POST /db/shop/query", ORDER, "Idempotency-Key: order-1"),
    run("backup shop shop.db.zst"),
    # The node resolves this path, so its backups stay in the directory of the test.
    run("backup schedule add shop /proc/self/cwd/archive --every 365d --keep 2"),
]
STOPPED = [run("cluster recover --json 1 2 3")]
READER = "Authorization: Basic cmVhZGVyOm9ubHkgZm9yIHRoaXMgdGVzdA=="
RUNNING = [
    run("sql shop --mode csv", ROWS, exact=True),
    run("sql shop --mode jsonl", ROWS, exact=True),
    run("sql shop", ROWS, exact=True),
    run("sql large --mode csv", "SELECT length(text), ltrim(text, 'x') FROM t", exact=True),
    run("sql main --mode csv", "SELECT text FROM note", exact=True),
    http("GET /db/shop/changes?after=oldest", exact=True) | {"until": '"once"'},
    http("POST /db/shop/query", ORDER, "Idempotency-Key: order-1", exact=True),
    http("POST /db/shop/query", ROWS, READER, exact=True),
    http("POST /db/shop/query", "DELETE FROM item", READER),
    http("POST /db/shop/query", ROWS, "Authorization: Bearer wrong"),
    http("GET /users"),
    run("user list --mode jsonl"),
    run("backup schedule list --mode jsonl") | {"contains": "/proc/self/cwd/archive"},
    run("backup verify shop.db.zst"),
    run("restore copy shop.db.zst"),
    run("sql copy --mode csv", ROWS, exact=True),
    *(run("sql --mode csv", it, "PRAGMA integrity_check", exact=True) for it in ("shop", "large")),
    run("digest shop --deep --json"),
    run("cluster list --json"),
    run("cluster leader --json"),
    run("cluster describe 1 --json"),
    run("schema status --json"),
    run("database list --mode jsonl"),
    run("backup shop kept/ --keep 2"),
    run("backup list kept --mode jsonl"),
    run("dump shop shop.db"),
    run("import imported shop.db"),
    run("bench --server unix:1.sock --workload insert --clients 1 --seconds 0.1 --rounds 1 --json"),
    run("health --timeout 30"),
    *(http(f"GET {path}") for path in ("/livez", "/readyz", "/version", "/cluster", "/db")),
    http("POST /db/shop/v2/pipeline", PIPELINE),
    http("POST /v3/pipeline", PIPELINE),
    http("POST /v3/cursor", json.dumps({"batch": {"steps": [{"stmt": ONE}]}})),
    http("PUT /db/new"),
    http("POST /db/new/query", "CREATE TABLE t(x)"),
    http("POST /db/new/query", "SELECT nothing FROM t"),
    http("PUT /db/new/changes"),
    http("DELETE /db/new/changes"),
    http("DELETE /db/new"),
    http("PUT /users/new", '{"roles": {"shop": "write"}}'),
    http("POST /users/new/tokens", '{"role": "read"}'),
    http("DELETE /users/new"),
    http("PUT /access", '{"access": "users"}'),
]


def quire(*words: str) -> subprocess.CompletedProcess[str]:
    env = {"QUIRE_SERVER": SERVERS} | ({"QUIRE_TOKEN_FILE": "token"} if token() else {})
    # Not `text=True`, which would change the line ends of CSV.
    done = subprocess.run([PROGRAM, *words], env=env, capture_output=True, check=False)
    texts = done.stdout.decode(), done.stderr.decode()
    return subprocess.CompletedProcess(done.args, done.returncode, *texts)


def token() -> str:
    return Path("token").read_text().strip() if Path("token").exists() else ""


def perform(call: Call, node: int = 1) -> tuple[int, str]:
    if "run" in call:
        done = quire(*call["run"])
        print(done.stderr, end="", file=sys.stderr)
        return done.returncode, done.stdout
    body, headers = call["body"].encode(), ["Host: localhost", *call["headers"]]
    if token() and not any(it.startswith("Authorization") for it in headers):
        headers.append(f"Authorization: Bearer {token()}")
    head = [f"{call['http']} HTTP/1.0", *headers, f"Content-Length: {len(body)}", "", ""]
    answer = b""
    with socket.socket(socket.AF_UNIX) as stream:
        stream.settimeout(60)
        stream.connect(f"{node}.sock")
        stream.sendall("\r\n".join(head).encode() + body)
        while more := stream.recv(1 << 16):
            answer += more
            if "until" in call and call["until"].encode() in answer and answer.endswith(b"\n\n"):
                break
    status, _, text = answer.decode().partition("\r\n\r\n")
    return int(status.split()[1]), text


def keys(value: object, prefix: str = "") -> Iterator[str]:
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f"{prefix}.{key}"
            yield from keys(inner, f"{prefix}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from keys(inner, f"{prefix}[]")


def record(calls: list[Call], name: str) -> None:
    """Writes each call with its status, and with its output or the JSON keys of its output."""
    with (FOLDER / name).open("w") as file:
        for call in calls:
            status, text = perform(call)
            values = [json.loads(it) for it in text.splitlines() if it.startswith(("{", "["))]
            found = sorted({key for value in values for key in keys(value)})
            result = {"text": text} if call["exact"] else {"keys": found}
            given = {key: value for key, value in call.items() if key != "exact" and value}
            print(json.dumps(given | {"status": status} | result, ensure_ascii=False), file=file)


def must(calls: list[Call]) -> None:
    for call in calls:
        status, text = perform(call)
        if status not in (0, 200, 201):
            sys.exit(f"{call} failed with {status}: {text}")


@contextmanager
def members(kill: bool = True) -> Iterator[None]:
    def start(node: int) -> subprocess.Popen[bytes]:
        flags = f"serve --config member.toml --dir {node} --address unix:{node}.sock"
        return subprocess.Popen([PROGRAM, *flags.split()], env={})

    nodes = [start(node) for node in (1, 2, 3)]
    try:
        deadline = time.monotonic() + 60
        while quire("health").returncode or quire("cluster", "list").stdout.count(" voter ") < 3:
            if time.monotonic() > deadline:
                sys.exit("the members did not become healthy")
            time.sleep(0.1)
        yield
    finally:
        for node in nodes:
            node.send_signal(signal.SIGKILL if kill else signal.SIGTERM)
        for node in nodes:
            node.wait()


def commands(*path: str) -> Iterator[str]:
    """Yields each command with its flags, their variables and their values."""
    text = quire(*path, "--help").stdout
    flags = re.findall(r"^ {2,6}(?:(-\w), )?(--[\w-]+)", text, re.MULTILINE)
    words = [word for pair in flags for word in pair if word]
    words += re.findall(r"\[env: (\w+)", text) + re.findall(r"^ +- ([\w-]+):", text, re.MULTILINE)
    words += re.findall(r"[\w-]+", " ".join(re.findall(r"\[possible values: ([^]]*)", text)))
    yield f"{' '.join(path)}: {' '.join(dict.fromkeys(words))}"
    listed = text.partition("Commands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  ([\w-]+)", listed, re.MULTILINE):
        if name != "help":
            yield from commands(*path, name)


def metrics() -> Iterator[str]:
    """Yields each metric of the source. Those that the members show have their type and labels."""
    page = "".join(perform(http("GET /metrics"), node)[1] for node in (1, 2, 3))
    source = (SOURCE / "src/metrics.rs").read_text()
    for name in re.findall(r'^    (\w+): .*, "', source, re.MULTILINE):
        kinds = set(re.findall(rf"# TYPE quire_{name} (\w+)", page))
        series = re.findall(rf"^quire_{name}(?:_total|_count)?\{{(.*)\}}", page, re.MULTILINE)
        labels = set(re.findall(r'(\w+)="', " ".join(series)))
        yield " ".join([name, *kinds, *sorted(labels)])


def write(name: str, lines: list[str]) -> None:
    (FOLDER / name).write_text("".join(f"{line}\n" for line in lines))


def store() -> None:
    Path("schema").mkdir()
    Path("schema/0001_note.sql").write_text("CREATE TABLE note(id INTEGER PRIMARY KEY);\n")
    Path("schema/0002_text.sql").write_text("ALTER TABLE note ADD COLUMN text TEXT;\n")
    Path("password").write_text("only for this test")
    Path("member.toml").write_text(
        f"cluster = {json.dumps(SERVERS.split(','))}\nschema.dir = 'schema'\n"
        "limits.log_segment_bytes = '64 KiB'\nlimits.overlay_bytes = '1 MiB'\n"
    )
    with members(kill=False):
        must(FIRST)
        made = quire("user", "token", "root").stdout
    with members():
        must([run("access on")])
        Path("token").write_text(made)
        must([*LAST, run("digest shop")])
    names = ["1", "2", "3", "schema", "member.toml", "token", "shop.db.zst"]
    tar = ["tar", "--owner=0", "--group=0", "--numeric-owner", "-czf"]
    subprocess.run([*tar, FOLDER / "cluster.tar.gz", *names], check=True)


def main() -> None:
    write("commands.txt", list(commands()))
    write("settings.toml", quire("config", "print").stdout.splitlines())
    store()
    record(STOPPED, "stopped.jsonl")
    with members():
        record(RUNNING, "running.jsonl")
        paths = json.loads(perform(http("GET /openapi.json"))[1])["paths"]
        write(
            "routes.txt", [f"{it} {to}" for to in paths for it in paths[to] if it != "parameters"]
        )
        write("metrics.txt", list(metrics()))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        main()
