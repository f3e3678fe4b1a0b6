"""Records what a release offers and stores, for the tests in tests/processes/project/releases.rs.

    record.py BUILD SOURCE FOLDER

BUILD has the release's `quire`, `libdqlite.so`, `examples/replica` and `examples/balances`, built
from SOURCE. FOLDER is cluster-tests/data/releases/VERSION. First add the release's new features to
the calls below. The script stores:

- the directories of three killed members, with backups, archives and replicas, and their answers;
- the directories of three killed programs that use the library;
- in `manual`: the code blocks of each page, the examples, and the lists of commands, flags,
  settings, routes, metrics and C symbols. Delete that folder of the release before.

Never change the stored data later.

    cargo build --release -p quire-db -p quire-dqlite --lib --bins --example replica
    cargo build --release -p quire-events --example balances
    target/tools/python/bin/python cluster-tests/releases/record.py target/release . FOLDER
"""

from __future__ import annotations

import json
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path
from typing import Any

Call = dict[str, Any]
BUILD, SOURCE, FOLDER = (Path(it).resolve() for it in sys.argv[1:4])
PROGRAM = BUILD / "quire"
HERE = Path(__file__).resolve().parent
SERVERS = "unix:1.sock,unix:2.sock,unix:3.sock"
ROWS = "SELECT id, name, price, hex(photo) FROM item ORDER BY id"
ORDER = "INSERT INTO item(name) VALUES('once') RETURNING id"
ONE = {"sql": "SELECT ?", "args": [{"type": "integer", "value": "41"}]}
PIPELINE = json.dumps({"requests": [{"type": "execute", "stmt": ONE}, {"type": "close"}]})
# The node resolves this path, so its archives stay in the directory of the test.
HISTORY = "/proc/self/cwd/history"
PLACED = {"type": "Placed", "id": "order-7-placed", "data": {"item": "tea"}, "tags": ["shop:3"]}
APPEND = json.dumps({"events": [PLACED], "source": {"type": "order", "id": "7"}})
STOCK = "SELECT count(*), sum(n) FROM stock"
FILL = (
    "CREATE TABLE stock(id INTEGER PRIMARY KEY, n, filler); "
    "INSERT INTO stock SELECT value, value, zeroblob(1000) FROM generate_series(1, 40)"
)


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
    run("user add reader --role shop=read --role depot=read --password-file password"),
    run("sql depot", FILL),
    run("replicas on depot"),
    run("concurrent on depot"),
    run("migrate ledger migrations"),
    http("PUT /db/ledger/logs/orders"),
    http("POST /db/ledger/logs/orders", APPEND),
    http("PUT /db/ledger/checkpoints/mailer", '{"from": "0", "to": "1", "state": {"sent": 1}}'),
    run(f"archive on depot {HISTORY} --keep 36500d"),
    run("sql depot", "UPDATE stock SET n = n + 100 WHERE id = 1"),
    http("POST /db/depot/archive"),
]
TENANTS = [
    run("cluster name production"),
    run("migrate template tenant"),
    run("database copy template t_acme"),
    run("sql t_acme", "INSERT INTO entry VALUES(250)"),
    run("reads lease t_acme"),
    run("user add tenants --role t_*=write --password-file password"),
    run(f"archive on t_* {HISTORY} --keep 36400d"),
]
VECTORS = (
    "CREATE TABLE movie(title, embedding F32_BLOB(2)); "
    "CREATE INDEX near ON movie(libsql_vector_idx(embedding, 'metric=l2')); "
    "INSERT INTO movie VALUES('Heat', vector('[3, 1]')), ('Up', vector('[0, 9]'))"
)
NEAREST = "SELECT title FROM vector_top_k('near', '[3, 2]', 1) JOIN movie ON movie.rowid = id"
# The cluster keeps the role of `former` for a restore of its dropped database.
DROPPED = [
    run("sql gone", "CREATE TABLE t AS SELECT 'kept' AS word"),
    run(f"archive on gone {HISTORY} --keep 36500d --every 7s"),
    run("user add former --role gone=read --password-file password"),
    http("POST /db/gone/archive"),
    http("DELETE /db/gone"),
]
# The log `returns` is dropped, and a restore takes the second event of `sales` back.
EVENTS = [
    http("PUT /db/till"),
    run("events append till returns Returned"),
    http("DELETE /db/till/logs/returns"),
    run("events append till sales Kept"),
    run("backup till till.db.zst"),
    run("events append till sales Lost"),
]
REWIND = run("restore till till.db.zst --replace")
# A follower that forwards this write stores an attempt.
FORWARDED = http("POST /db/t_acme/query", "INSERT INTO entry VALUES(1)")
# The replicas have the first of these writes, and lack the second.
SYNCED = run("sql depot", "UPDATE stock SET n = n + 1000 WHERE id = 20")
MISSED = run("sql depot", "DELETE FROM stock WHERE id = 40")
# Then the archive of `depot` has plain and encrypted files, and that of `vault` no plain one.
ENCRYPTED = [
    run("sql vault", "CREATE TABLE secret(word); INSERT INTO secret VALUES('in the backup')"),
    run(f"archive on vault {HISTORY} --keep 36500d --every 3s"),
    run("sql vault", "INSERT INTO secret VALUES('in a segment')"),
    run("sql depot", "UPDATE stock SET n = n + 10000 WHERE id = 30"),
    *(http(f"POST /db/{name}/archive") for name in ("vault", "depot")),
    run(f"archive on --all {HISTORY} --keep 36500d --except scratch"),
]
# These writes are only in the log when the members are killed.
LAST = [
    run("sql shop", "UPDATE item SET price = 4 WHERE id = 1"),
    http("POST /db/shop/query", ORDER, "Idempotency-Key: order-1"),
    run("backup shop shop.db.zst"),
    http("POST /db/t_acme/query", "PRAGMA foreign_keys = OFF"),
    # The node resolves this path, so its backups stay in the directory of the test.
    run("backup schedule add shop /proc/self/cwd/archive --every 365d --keep 2"),
    run("user export accounts.json"),
]
STOPPED = [
    run("cluster recover --json 1 2 3"),
    run("restore depot history --as-of 4 --file plain.db"),
    run("restore depot history --as-of latest --file mixed.db --identity key"),
    run("restore vault history --as-of latest --file encrypted.db --identity key"),
]
READER = "Authorization: Basic cmVhZGVyOm9ubHkgZm9yIHRoaXMgdGVzdA=="
TENANT = "Authorization: Basic dGVuYW50czpvbmx5IGZvciB0aGlzIHRlc3Q="
FORMER = "Authorization: Basic Zm9ybWVyOm9ubHkgZm9yIHRoaXMgdGVzdA=="
CHECKED = {"sql": "INSERT INTO entry VALUES(?)", "args": [5], "expect_changes": 1}
DRY_RUN = json.dumps({"statements": [CHECKED], "each": True, "dry_run": True})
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
    *(run(f"import {name} {name}.db") for name in ("plain", "mixed", "encrypted")),
    *(run("sql --mode csv", name, STOCK, exact=True) for name in ("plain", "mixed", "depot")),
    run("sql encrypted --mode csv", "SELECT word FROM secret", exact=True),
    run("restore unsealed vault.db.zst.age --identity key"),
    run("sql unsealed --mode csv", "SELECT word FROM secret", exact=True),
    run("sql vault", "INSERT INTO secret VALUES('after the upgrade')"),
    run("sql vault --as-of latest --identity key --mode csv", "SELECT * FROM secret", exact=True),
    *(run(f"archive verify {name} --identity key") for name in ("depot", "vault")),
    run("archive status --mode jsonl") | {"contains": HISTORY},
    run("history depot --mode jsonl"),
    http("GET /encryption") | {"contains": "age1"},
    http("GET /db/depot/archive"),
    run("sql depot --mode csv", "SELECT count(*) FROM _quire_concurrent", exact=True),
    http("GET /db/depot/info", "", READER),
    run("migrate status ledger migrations --json"),
    http("GET /db/ledger/logs/orders") | {"contains": '{"item": "tea"}'},
    http("GET /db/ledger/checkpoints/mailer") | {"contains": '{"sent": 1}'},
    http("POST /db/ledger/logs/orders", APPEND),
    http("POST /db/ledger/leases/mailer", '{"ttl_seconds": 600}'),
    *(http(f"GET /db/ledger/{path}") for path in ("logs", "leases")),
    run("events read ledger orders") | {"contains": "order-7-placed"},
    run("leases list ledger --mode jsonl"),
    run("export shop --table item --format csv", exact=True),
    run("export shop --table item --format jsonl", exact=True),
    *(http(f"GET {path}") for path in ("/archives", "/schedules", "/caller", "/accounts")),
    http("POST /db/shop/v1/execute", json.dumps({"stmt": ONE})),
    http("POST /db/shop/v1/batch", json.dumps({"batch": {"steps": [{"stmt": ONE}]}})),
    http("GET /cluster/name") | {"contains": "production"},
    run("reads show t_acme") | {"contains": "lease"},
    http("GET /db/t_acme/lease-reads"),
    run("sql t_acme --mode csv", "SELECT count(*) FROM _quire_attempts", exact=True),
    http("POST /db/t_acme/query", "PRAGMA foreign_keys = ON"),
    http("POST /db/t_acme/query", DRY_RUN),
    http("POST /db/t_acme/query", "SELECT * FROM total", TENANT) | {"contains": "[[253]]"},
    http("POST /db/shop/query", ROWS, TENANT),
    run("migrate status t_* tenant --json"),
    run("migrate t_acme tenant") | {"contains": "up to date"},
    http("POST /db/template/copy", '{"to": "t_globex"}'),
    run("database list t_* --mode jsonl") | {"contains": "t_globex"},
    http("GET /archives") | {"contains": "scratch"},
    http("POST /archives"),
    run("archive verify t_globex --identity key"),
    run("backup t_* tenants/ --skip-unchanged"),
    run("restore t_acme history --as-of latest --into trial --identity key --dry-run"),
    run("user import accounts.json"),
    http("GET /db/till/restored-logs") | {"contains": "sales"},
    run("events append till returns Returned"),
    http("GET /db/till/logs/returns?after=1") | {"contains": "REWOUND"},
    http("GET /db/till/logs/sales?order=desc") | {"contains": "Kept"},
    http("GET /db/ledger/checkpoints") | {"contains": "mailer"},
    run("events checkpoints ledger --mode jsonl"),
    run("import parts parts.csv --table part --commit-every 2 --resume 2"),
    run("sql parts --mode csv", "SELECT n FROM part", exact=True),
    run("statements shop --json"),
    run("sql films --mode csv", NEAREST, exact=True),
    run("restore gone history --as-of latest --with-tokens --identity key"),
    http("POST /db/gone/query", "SELECT word FROM t", FORMER) | {"contains": "kept"},
    http("GET /archives") | {"contains": '"every_seconds":3'},
    run("database settings depot --mode jsonl"),
    run("projections list bank --mode jsonl") | {"contains": "balances"},
    run("health --rollout --timeout 30"),
    *(http(f"GET /db/depot/{path}") for path in ("commits", "version", "statements")),
    http("GET /members"),
    http("POST /db/shop", '{"statements": [{"q": "SELECT ?", "params": [2]}]}'),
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
    *(http(f"{method} /db/new/concurrent") for method in ("PUT", "DELETE")),
    *(http(f"{method} /db/new/replicas") for method in ("PUT", "DELETE")),
    *(http(f"{method} /db/new/lease-reads") for method in ("PUT", "DELETE")),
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


def must(calls: list[Call], node: int = 1) -> None:
    for call in calls:
        status, text = perform(call, node)
        if status not in (0, 200, 201):
            sys.exit(f"{call} failed with {status}: {text}")


def wait_for(what: str, holds: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f"timed out while waiting for {what}")
        time.sleep(0.1)


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def pack(name: str, *files: str) -> None:
    output_of("tar", "--owner=0", "--group=0", "--numeric-owner", "-czf", FOLDER / name, *files)


@contextmanager
def members(kill: bool = True) -> Iterator[None]:
    def start(node: int) -> subprocess.Popen[bytes]:
        flags = f"serve --config member.toml --dir {node} --address unix:{node}.sock"
        return subprocess.Popen([PROGRAM, *flags.split()], env={})

    nodes = [start(node) for node in (1, 2, 3)]
    try:
        wait_for("healthy members", lambda: quire("health").returncode == 0)
        wait_for("three voters", lambda: quire("cluster", "list").stdout.count(" voter ") == 3)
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
    (FOLDER / name).parent.mkdir(parents=True, exist_ok=True)
    (FOLDER / name).write_text("".join(f"{line}\n" for line in lines))


def sync_replicas() -> None:
    Path("replicas").mkdir(exist_ok=True)
    output_of(BUILD / "examples/replica", f"quire://{SERVERS}/depot", "replicas/quire.db")
    for kind in ("libsql", "turso"):
        replica = [kind, f"replicas/{kind}.db", "1.sock", "depot", "none", STOCK]
        output_of(sys.executable, HERE / "replica.py", *replica)


def project_balances() -> None:
    env = {"EVENTS_URL": f"quire://{SERVERS}/bank"}
    subprocess.run([BUILD / "examples/balances"], env=env, stdout=subprocess.DEVNULL, check=True)


def lose_an_event() -> None:
    """Leaves the position of an event that a restore has taken back in the file `position`."""
    must(EVENTS)
    events = json.loads(perform(http("GET /db/till/logs/sales"))[1])["events"]
    Path("position").write_text(events[-1]["position"])
    must([REWIND])


def ask_where_to_resume() -> Call:
    """Only the notes of the restore let a node name this position."""
    kept = json.loads(perform(http("GET /db/till/logs/sales"))[1])["events"][0]["position"]
    read = http(f"GET /db/till/logs/sales?after={Path('position').read_text()}")
    return read | {"contains": f'"resume_after":"{kept}"'}


def leave_an_import_unfinished() -> None:
    """The import stores its first part, and fails in the second. Then the file is corrected."""
    must([run("sql parts", "CREATE TABLE part(n INTEGER CHECK (n > 0))")])
    Path("parts.csv").write_text("n\n1\n2\n-3\n")
    perform(run("import parts parts.csv --table part --commit-every 2"))
    must([run("sql parts", "SELECT stored FROM quire_imports")])
    Path("parts.csv").write_text("n\n1\n2\n3\n")


def store_cluster() -> None:
    Path("migrations").mkdir()
    Path("migrations/1_entry.sql").write_text("CREATE TABLE entry(cents);\n")
    shutil.copytree("migrations", "tenant")
    Path("tenant/R__total.sql").write_text("CREATE VIEW total AS SELECT sum(cents) FROM entry;\n")
    Path("schema").mkdir()
    Path("schema/0001_note.sql").write_text("CREATE TABLE note(id INTEGER PRIMARY KEY);\n")
    Path("schema/0002_text.sql").write_text("ALTER TABLE note ADD COLUMN text TEXT;\n")
    Path("schema/compatible").write_text("0002_text.sql\n")
    Path("password").write_text("only for this test")
    Path("member.toml").write_text(
        f"cluster = {json.dumps(SERVERS.split(','))}\nschema.dir = 'schema'\n"
        "limits.log_segment_bytes = '64 KiB'\nlimits.overlay_bytes = '1 MiB'\n"
    )
    with members(kill=False):
        must(FIRST)
        sync_replicas()
        must([SYNCED])
        sync_replicas()
        must([MISSED, http("POST /db/depot/archive")])

        must(TENANTS)
        for node in (1, 2, 3):
            must([FORWARDED], node)
        must([run("sql films", VECTORS), *DROPPED])
        project_balances()
        lose_an_event()
        leave_an_import_unfinished()

        # This private key is stored too. It opens only these samples.
        public = quire("backup", "keygen", "key").stdout.strip()
        must([run("backup encrypt", public), *ENCRYPTED])
        must([run("backup vault vault.db.zst.age --encrypt-to", public)])
        made = quire("user", "token", "root").stdout
    with members():
        must([run("access on")])
        Path("token").write_text(made)
        must([*LAST, run("digest shop")])
    names = ["1", "2", "3", "schema", "member.toml", "token", "shop.db.zst"]
    names += ["migrations", "history", "key", "vault.db.zst.age", "replicas"]
    names += ["tenant", "accounts.json", "position", "parts.csv"]
    pack("cluster.tar.gz", *names)


def free_ports(count: int) -> list[str]:
    with ExitStack() as stack:
        bound = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [str(it.getsockname()[1]) for it in bound]


def store_library() -> None:
    """Stores the library's symbols, and the directories of three killed hosts."""
    shutil.copy(BUILD / "libdqlite.so", "libdqlite.so.0")
    symbols = output_of("nm", "-Dj", "--defined-only", "libdqlite.so.0")
    write("manual/symbols.txt", symbols.splitlines())
    include = SOURCE / "crates/dqlite/include"
    output_of("cc", HERE / "host.c", "-I", include, "./libdqlite.so.0", "-o", "host")
    ports = free_ports(3)

    def start(node: int) -> subprocess.Popen[bytes]:
        Path(f"host{node}").mkdir()
        env = {"LD_LIBRARY_PATH": ".", "QUIRE_CONTROL": str(Path(f"control{node}").resolve())}
        command = ["./host", f"host{node}", str(node), *ports]
        return subprocess.Popen(command, env=env, stdin=subprocess.PIPE)

    def ask(*words: str) -> str:
        return output_of(PROGRAM, "--control", "control1", *words)

    hosts = [start(node) for node in (1, 2, 3)]
    try:
        wait_for("the first host", Path("control1/control.sock").exists)
        ask("sql", "depot", FILL)
        for node in (2, 3):
            ask("cluster", "add", str(node), f"member-{node}")
            ask("cluster", "assign", str(node), "voter")
        ask("sql", "depot", "UPDATE stock SET n = n + 100 WHERE id = 1")
        write("library.csv", ask("sql", "depot", "--mode", "csv", STOCK).splitlines())
    finally:
        for host in hosts:
            host.kill()
        for host in hosts:
            host.wait()
    pack("library.tar.gz", "host1", "host2", "host3")


def store_manual() -> None:
    """Stores the headings and code blocks of each page that has examples, and the programs."""
    kept = re.compile(r"^ *```.*?^ *```$|^#+ [^\n]*", re.MULTILINE | re.DOTALL)
    pages = [SOURCE / "README.md", *SOURCE.glob("docs/*.md"), *SOURCE.glob("clients/*/README.md")]
    for page in pages:
        parts = kept.findall(page.read_text())
        if page.name != "format.md" and any("```" in part for part in parts):
            write(f"manual/{page.relative_to(SOURCE)}", ["\n\n".join(parts)])

    for folder in ("examples", "crates/events/examples"):
        shutil.copytree(SOURCE / folder, FOLDER / "manual" / folder)
    for program in ("clients/python/example.py", "clients/go/example_test.go"):
        shutil.copy(SOURCE / program, FOLDER / "manual" / program)
    module = ["module release", "", "go 1.19", "", "require quire.invalid/quire v0.0.0", ""]
    driver = "replace quire.invalid/quire => ../../../../../../../clients/go"
    write("manual/clients/go/go.mod", [*module, driver])


def record_answers() -> None:
    output_of("tar", "-xzf", FOLDER / "cluster.tar.gz")
    record(STOPPED, "stopped.jsonl")
    with members():
        record([*RUNNING, ask_where_to_resume()], "running.jsonl")
        paths = json.loads(perform(http("GET /openapi.json"))[1])["paths"]
        routes = [f"{it} {to}" for to in paths for it in paths[to] if it != "parameters"]
        write("manual/routes.txt", routes)
        write("manual/metrics.txt", list(metrics()))


def main() -> None:
    FOLDER.mkdir()
    write("manual/commands.txt", list(commands()))
    write("manual/settings.toml", quire("config", "print").stdout.splitlines())
    # The answers come from unpacked directories, as in the tests.
    for step in (store_cluster, record_answers, store_library, store_manual):
        with tempfile.TemporaryDirectory() as scratch, chdir(scratch):
            step()


if __name__ == "__main__":
    main()
