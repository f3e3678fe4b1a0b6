"""Takes orders and appends their events. Serves a page with the live log and the read model."""

import argparse
import concurrent.futures
import contextlib
import functools
import http.server
import json
import pathlib
import re
import time
import urllib.parse
import uuid
from typing import Any

import quire
import quire.events
from quire.events import NOW, Filter, Log, NewEvent, Rewound, WrongVersion

FILES = {"/": ("page.html", "text/html"), "/page.js": ("page.js", "text/javascript")}
BODY_BYTES_MAX = 4096
# A write to a quiet stream shows if the browser has gone.
COMMENT_SECONDS = 10
DECISIONS_MAX = 10

# The projection writes this table. During a rebuild it has the rows of two generations.
LATEST_ORDERS = """
    SELECT id, items, cents, last_item, shipped FROM order_summary
    WHERE generation = (SELECT generation FROM ev_projection WHERE name = 'order_summary')
    ORDER BY position DESC LIMIT 20"""

LOAD_EVENTS_PER_ORDER, LOAD_EVENTS_PER_APPEND, LOAD_WRITERS = 20, 10, 8


class Rejected(Exception):
    """A request that the shop does not accept."""

    def __init__(self, status: int, reason: str):
        super().__init__(reason)
        self.status = status


def record(log: Log, order: str, event: NewEvent) -> str:
    """Reads an order, decides, and appends unless the order has changed. Returns the position."""
    source = ("order", order)
    for _ in range(DECISIONS_MAX):
        history = list(log.read_all(query=[Filter(source=source)]))
        if any(earlier.type == "Shipped" for earlier in history):
            raise Rejected(409, "the order is shipped already")
        if event.type == "Shipped" and not history:
            raise Rejected(409, "the order has no items")
        version = history[-1].version if history else 0
        with contextlib.suppress(WrongVersion):
            return log.append([event], source=source, expected_version=version).position
    raise Rejected(409, "the order keeps changing: try again")


def parse_item(body: bytes) -> NewEvent:
    with contextlib.suppress(ValueError, RecursionError):
        match json.loads(body):
            case {"item": str(item), "cents": int(cents)} if type(cents) is int:
                # The length counts bytes. `encode` also refuses half of a surrogate pair.
                if 0 < len(item.encode()) <= 200 and 0 <= cents <= 10**9:
                    return NewEvent("ItemAdded", {"item": item, "cents": cents})
    raise Rejected(400, 'send a short name and a price, such as {"item": "tea", "cents": 450}')


class Handler(http.server.BaseHTTPRequestHandler):
    timeout = 30

    def __init__(self, log: Log, sql: quire.Connection, *arguments: Any):
        self.log = log
        self.sql = sql
        super().__init__(*arguments)

    def do_GET(self) -> None:
        path, _, query = self.path.partition("?")
        try:
            if path in FILES:
                name, media_type = FILES[path]
                self.begin(200, media_type)
                self.wfile.write(pathlib.Path(__file__).with_name(name).read_bytes())
            elif path == "/orders":
                self.answer(200, self.read_orders())
            elif path == "/events":
                after = urllib.parse.parse_qs(query).get("after", [NOW])[0]
                self.send_events(self.headers.get("Last-Event-ID") or after)
            else:
                self.answer(404, {"error": "there is no such page"})
        except quire.Error as error:
            self.answer(503, {"error": str(error)})

    def do_POST(self) -> None:
        try:
            body = self.read_body()
            route = re.fullmatch(r"/orders/([\w-]{1,64})/(items|ship)", self.path, re.ASCII)
            if not route:
                raise Rejected(404, "an order's name has only letters, digits, - and _")
            event = parse_item(body) if route[2] == "items" else NewEvent("Shipped", {})
            self.answer(200, {"position": record(self.log, route[1], event)})
        except Rejected as rejected:
            self.answer(rejected.status, {"error": str(rejected)})
        except quire.OutcomeUnknown as error:
            self.answer(504, {"error": str(error)})
        except quire.Error as error:
            self.answer(503, {"error": str(error)})

    def read_body(self) -> bytes:
        length = self.headers.get("Content-Length", "0")
        if not re.fullmatch(r"[0-9]{1,9}", length) or int(length) > BODY_BYTES_MAX:
            raise Rejected(413, "the body is too large")
        body = self.rfile.read(int(length))
        # A form on another site cannot send this type.
        if self.headers.get_content_type() != "application/json":
            raise Rejected(415, "send application/json")
        return body

    def read_orders(self) -> list[dict[str, Any]]:
        try:
            return [dict(row) for row in self.sql.execute(LATEST_ORDERS)]
        except quire.OperationalError as error:
            if "no such table" in str(error):
                return []  # The projection has never run.
            raise

    def send_events(self, after: str) -> None:
        """Passes the log on to an EventSource. The node itself refuses requests of web pages."""
        self.begin(200, "text/event-stream")
        try:
            with self.log.follow(after) as events:
                self.wfile.write(f"event: ready\nid: {events.position}\ndata: {{}}\n\n".encode())
                while True:
                    text = ":\n\n"
                    if event := events.poll(COMMENT_SECONDS):
                        order = event.source[1] if event.source else None
                        shown = {"order": order, "type": event.type, "data": event.data}
                        text = f"id: {event.position}\ndata: {json.dumps(shown, default=repr)}\n\n"
                    self.wfile.write(text.encode())
        except Rewound:
            self.wfile.write(b"event: rewound\nid:\ndata: {}\n\n")
        except quire.Error as error:
            # The browser connects again, with its last id.
            self.log_error("%s", error)

    def begin(self, status: int, media_type: str) -> None:
        self.send_response(status)
        self.send_header("Content-Type", f"{media_type}; charset=utf-8")
        self.send_header("Cache-Control", "no-store")
        self.end_headers()

    def answer(self, status: int, value: object) -> None:
        self.begin(status, "application/json")
        self.wfile.write(json.dumps(value).encode())

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_request(self, *_: object, **__: object) -> None:
        pass


def serve(log: Log, url: str, port: int) -> None:
    with contextlib.closing(quire.connect(url, autocommit=True)) as sql:
        sql.row_factory = quire.Row
        handler = functools.partial(Handler, log, sql)
        with http.server.ThreadingHTTPServer(("127.0.0.1", port), handler) as server:
            print(f"http://127.0.0.1:{server.server_port}/", flush=True)
            server.serve_forever()


def load(log: Log, count: int, poison_at: int | None, rate: float) -> None:
    """Appends `count` events. The event with the number `poison_at` has a text as its price."""
    run, began = uuid.uuid4().hex[:8], time.monotonic()

    def make_event(number: int) -> NewEvent:
        name = f"{run}-{number}"
        if number == poison_at:
            return NewEvent("ItemAdded", {"item": "poison", "cents": "priceless"}, id=name)
        if number % LOAD_EVENTS_PER_ORDER == 0:
            return NewEvent("Shipped", {}, id=name)
        return NewEvent("ItemAdded", {"item": f"tea {number}", "cents": number % 997}, id=name)

    def write_order(first: int) -> None:
        numbers = range(first, min(first + LOAD_EVENTS_PER_ORDER, count + 1))
        time.sleep(max(0, began + first / rate - time.monotonic()))
        for version in range(0, len(numbers), LOAD_EVENTS_PER_APPEND):
            events = map(make_event, numbers[version : version + LOAD_EVENTS_PER_APPEND])
            log.append(events, source=("order", f"{run}-{first}"), expected_version=version)

    with concurrent.futures.ThreadPoolExecutor(LOAD_WRITERS) as writers:
        list(writers.map(write_order, range(1, count + 1, LOAD_EVENTS_PER_ORDER)))
    print(f"{count} events in {time.monotonic() - began:.1f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("url", nargs="?", default="quire://127.0.0.1:9001,127.0.0.1:9002/shop")
    parser.add_argument("--port", type=int, default=8000, help="port of the page; 0 is any")
    parser.add_argument("--orders", type=int, metavar="N", help="only append N events, and end")
    parser.add_argument("--poison-at", type=int, metavar="K", help="make event K undecodable")
    parser.add_argument("--rate", type=float, default=1e9, help="most events per second")
    arguments = parser.parse_args()
    if not arguments.rate > 0:
        parser.error("--rate must be above 0")
    with quire.events.connect(arguments.url) as shop:
        log = shop.create_log("orders")
        if arguments.orders is None:
            serve(log, arguments.url, arguments.port)
        else:
            load(log, arguments.orders, arguments.poison_at, arguments.rate)


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
