"""Node processes, a proxy that loses messages, and the base class of the tests."""

import atexit
import contextlib
import functools
import importlib.util
import itertools
import os
import pathlib
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import tomllib
import unittest
import urllib.parse

import quire
from quire.link import Cluster, LinkLost

PACKAGE = pathlib.Path(__file__).resolve().parent.parent
# Time after which a test stops waiting for a condition. Only a failing test reaches it.
WAIT_SECONDS_MAX = 60
# Long limits, so that a busy machine causes few elections and ends no transaction.
NODE_TIMEOUTS = """
[timeouts]
election_min = "500ms"
election_max = "1s"
busy = "60s"
idle_writer = "50s"
transaction = "120s"
"""
CLIENT_TIMEOUTS = {"timeout": WAIT_SECONDS_MAX, "failover_timeout": WAIT_SECONDS_MAX}

_database_numbers = itertools.count()
_cleanup = contextlib.ExitStack()
atexit.register(_cleanup.close)
# Without this handler, SIGTERM would leave the nodes running.
signal.signal(signal.SIGTERM, signal.default_int_handler)


def needs(*packages):
    missing = [name for name in packages if importlib.util.find_spec(name) is None]
    return unittest.skipIf(missing, f"not installed: {', '.join(missing)}")


def make_directory():
    directory = tempfile.mkdtemp(prefix="quire-py-")
    _cleanup.callback(shutil.rmtree, directory)
    return pathlib.Path(directory)


@functools.cache
def publish_entry_points():
    """Makes the entry points of pyproject.toml visible, as an installation does."""
    project = tomllib.loads((PACKAGE / "pyproject.toml").read_text())["project"]
    info = make_directory() / "quire_client-0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(f"Name: {project['name']}\nVersion: 0\n")
    lines = []
    for group, entries in project["entry-points"].items():
        lines += [f"[{group}]", *(f"{name} = {target}" for name, target in entries.items())]
    (info / "entry_points.txt").write_text("\n".join(lines))
    sys.path.append(str(info.parent))
    return info.parent


def find_free_addresses(count):
    with contextlib.ExitStack() as stack:
        sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
        for sock in sockets:
            stack.enter_context(sock)
        return [f"127.0.0.1:{sock.getsockname()[1]}" for sock in sockets]


def run_quire(*arguments):
    command = [os.environ["QUIRE_BIN"], *arguments]
    return subprocess.check_output(command, env={}, stdin=subprocess.DEVNULL, text=True)


class Nodes:
    """Cluster of node processes. They are killed when the tests end."""

    def __init__(self, count, secret_file=None, timeouts=NODE_TIMEOUTS):
        self.addresses = find_free_addresses(count)
        self.kills = 0
        self._directory = make_directory()
        self._processes = {}
        config = f"cluster = {self.addresses!r}\n{timeouts}"
        if secret_file is not None:
            config = f"secret_file = '{secret_file}'\n{config}"
        (self._directory / "cluster.toml").write_text(config)
        _cleanup.callback(self._kill_all)
        for address in self.addresses:
            self._start(address)
        self.find_leader()

    def find_leader(self):
        deadline = time.monotonic() + WAIT_SECONDS_MAX
        while True:
            try:
                with contextlib.closing(Cluster(self.addresses, 0).connect_to_leader()) as link:
                    return link.address
            except LinkLost as lost:
                has_exited = any(node.poll() is not None for node in self._processes.values())
                if has_exited or time.monotonic() > deadline:
                    log = (self._directory / "log").read_text()[-4000:]
                    raise AssertionError(f"no leader: {lost}\n{log}") from None
                time.sleep(0.02)

    def manage(self, *arguments):
        """Runs a command as an admin, through the control socket. Returns its output."""
        leader = self._directory / str(self.addresses.index(self.find_leader()))
        return run_quire(*arguments, "--control", leader, "--timeout", f"{WAIT_SECONDS_MAX}s")

    def kill_leader(self):
        """Sends SIGKILL to the leader, and starts that node again."""
        self._restart_leader(signal.SIGKILL)
        self.kills += 1

    def stop_leader(self):
        """Sends SIGTERM to the leader, and starts that node again."""
        self._restart_leader(signal.SIGTERM)

    @contextlib.contextmanager
    def pause_leader(self):
        process = self._processes[self.find_leader()]
        process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            process.send_signal(signal.SIGCONT)

    def find_follower(self):
        leader = self.find_leader()
        return next(address for address in self.addresses if address != leader)

    def _restart_leader(self, signal_number):
        address = self.find_leader()
        self._processes[address].send_signal(signal_number)
        self._processes[address].wait(WAIT_SECONDS_MAX)
        self._start(address)

    def _start(self, address):
        command = [os.environ["QUIRE_BIN"], "serve", "--address", address]
        command += ["--config", self._directory / "cluster.toml"]
        command += ["--dir", self._directory / str(self.addresses.index(address))]
        # The node reads variables that begin with QUIRE_ as settings.
        environment = {k: v for k, v in os.environ.items() if not k.startswith("QUIRE_")}
        with open(self._directory / "log", "ab") as log:
            self._processes[address] = subprocess.Popen(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def _kill_all(self):
        for process in self._processes.values():
            process.kill()
            process.wait()


@functools.cache
def start_nodes(count):
    """Returns the cluster of this size, which all tests share."""
    if "QUIRE_BIN" not in os.environ:
        raise RuntimeError("set QUIRE_BIN to the path of the quire program")
    return Nodes(count)


@functools.cache
def start_quick_nodes():
    """Returns a cluster that elects a leader in less than a second, as the defaults do."""
    return Nodes(3, timeouts="")


class Proxy:
    """Proxy to one node. It cuts a connection at a chosen request."""

    def __init__(self, target):
        host, port = target.split(":")
        self._target = (host, int(port))
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self._cuts = []
        self._is_closed = False
        self._threads = [threading.Thread(target=self._accept, daemon=True)]
        self._threads[0].start()

    def lose_request(self, marker, then=lambda: None):
        """Cuts at the next request that contains `marker`. `then` runs before the client knows."""
        self._cuts.append((marker, lambda client, node, data: (node.close(), then())))

    def lose_answer(self, marker, then=lambda: None):
        """Like `lose_request`, but the node executes the request first."""

        def cut(client, node, data):
            # The node answers in order, so the answer to this Hello is the last one.
            node.sendall(data + quire.wire.encode_hello(create=True))
            with node.makefile("rb") as answers:
                kind = None
                while kind != quire.wire.HELLO_OK:
                    words, kind, _, _ = quire.wire.HEADER.unpack(answers.read(8))
                    answers.read(words * 8)
            node.close()
            then()

        self._cuts.append((marker, cut))

    def delay_request(self, marker, until):
        """Cuts the client off at once. Sends its request after the next one with `until`."""
        retried = threading.Event()

        def cut(client, node, data):
            client.close()
            retried.wait(WAIT_SECONDS_MAX)
            node.sendall(data)
            node.recv(8)

        def release(client, node, data):
            node.sendall(data)
            retried.set()
            self._forward(client, node)

        self._cuts += [(marker, cut), (until, release)]

    def close(self):
        self._is_closed = True
        socket.create_connection(self._listener.getsockname()).close()
        for thread in self._threads:
            thread.join(WAIT_SECONDS_MAX)
        self._listener.close()
        assert not self._cuts, f"these requests never came: {self._cuts}"

    def _accept(self):
        while True:
            client, _ = self._listener.accept()
            if self._is_closed:
                return client.close()
            self._threads.append(threading.Thread(target=self._relay, args=[client], daemon=True))
            self._threads[-1].start()

    def _relay(self, client):
        with client, socket.create_connection(self._target) as node, contextlib.suppress(OSError):
            for sock in (client, node):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._forward(client, node)

    def _forward(self, client, node):
        while True:
            source = select.select([client, node], [], [])[0][0]
            data = source.recv(1 << 20)
            if not data:
                return
            if source is client and self._cuts and self._cuts[0][0] in data:
                return self._cuts.pop(0)[1](client, node, data)
            (node if source is client else client).sendall(data)


class NodeTest(unittest.TestCase):
    """Test with a database of its own."""

    node_count = 1

    def setUp(self):
        self.nodes = self.start_cluster()
        self.database = f"test{next(_database_numbers)}"
        self.url = f"quire://{','.join(self.nodes.addresses)}/{self.database}"
        self.dialect_url = f"sqlite+quire://[{','.join(self.nodes.addresses)}]/{self.database}"
        self.dialect_url += "?" + urllib.parse.urlencode(CLIENT_TIMEOUTS)

    def start_cluster(self):
        return start_nodes(self.node_count)

    def connect(self, url=None, **keywords):
        keywords = CLIENT_TIMEOUTS | keywords
        return self.enterContext(contextlib.closing(quire.connect(url or self.url, **keywords)))

    def query(self, text):
        with contextlib.closing(quire.connect(self.url, **CLIENT_TIMEOUTS)) as connection:
            return connection.execute(text).fetchall()

    def create_engine(self, options="", **keywords):
        import sqlalchemy

        publish_entry_points()
        engine = sqlalchemy.create_engine(self.dialect_url + options, **keywords)
        self.addCleanup(engine.dispose)
        return engine
