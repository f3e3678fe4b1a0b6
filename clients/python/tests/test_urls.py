"""A program checks its URL with `urlparse`, which refuses a list of members with their ports."""

import urllib.parse

import quire
import quire.events

from .support import NodeTest, find_free_addresses, needs


class Urls(NodeTest):
    def make_urls(self):
        """In each URL, only the last member runs."""
        [down] = find_free_addresses(1)
        [up] = self.nodes.addresses
        yield f"quire://{down}/{self.database}?host={down}&host={urllib.parse.quote(up)}"
        yield f"quire:///{self.database}?host={down},{up}"

    def test_the_module_and_events_take_members_as_options(self):
        for url in self.make_urls():
            self.assertIsInstance(urllib.parse.urlparse(url).port, int | None)
            self.assertEqual(self.connect(url).execute("SELECT 7").fetchall(), [(7,)])
            with quire.events.connect(url) as shop:
                self.assertEqual(list(shop.create_log("orders").read_all()), [])

    @needs("sqlalchemy")
    def test_the_dialect_takes_members_as_options(self):
        for url in self.make_urls():
            self.dialect_url = f"sqlite+{url}"
            with self.create_engine().connect() as connection:
                self.assertEqual(connection.exec_driver_sql("SELECT 7").scalar(), 7)

    def test_a_wrong_member_is_refused(self):
        for rest in ["?host=", "?host=127.0.0.1:x", f"?host={self.nodes.addresses[0]},"]:
            self.assertRaises(quire.ProgrammingError, quire.connect, self.url + rest)
