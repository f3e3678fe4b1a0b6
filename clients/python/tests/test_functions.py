"""A program registers its SQL functions at each connect. It must start all the same."""

import re

import quire

from .support import NodeTest


class Callbacks(NodeTest):
    def test_the_clients_own_queries_call_no_callback(self):
        shop = self.connect()
        for name, count in [("instr", 2), ("regexp", 2), ("max", -1)]:
            shop.create_function(name, count, print)
        shop.execute("CREATE TABLE t(n)")
        self.assertEqual(shop.executemany("INSERT INTO t VALUES (?)", [[n] for n in range(900)]).rowcount, 900)

    def test_the_node_does_not_stand_in_for_a_callback(self):
        shop = self.connect()
        shop.executescript("CREATE TABLE word(n); INSERT INTO word VALUES ('test'), ('contest')")
        shop.create_function("REGEXP", 2, re.fullmatch, deterministic=True)
        shop.create_function(name="concat", narg=3, func=print)
        shop.create_function("log", -1, print)
        shop.create_aggregate("percentile", 2, object)
        self.assertFalse(shop.in_transaction)
        for is_link_new in (False, True):
            if is_link_new:
                shop._session.close()
            for text in [
                "DELETE FROM word WHERE n REGEXP 'test'",
                "SELECT concat(n, 1, 2) FROM word",
                "SELECT log(length(n)) FROM word",
                "SELECT percentile(1, 25) FROM word",
            ]:
                self.assertRaisesRegex(quire.OperationalError, "node_functions=", shop.execute, text)
        self.assertEqual(shop.execute("SELECT count(*) FROM word").fetchall(), [(2,)])


class Functions(NodeTest):
    def test_the_url_can_choose_the_function_of_the_node(self):
        shop = quire.connect(f"{self.url}?node_functions=percentile,REGEXP")
        self.addCleanup(shop.close)
        shop.create_function("regexp", 2, re.search)
        shop.create_aggregate("percentile", 2, object)
        answer = shop.execute("SELECT 'tea' REGEXP 'e', percentile(value, 25) FROM generate_series(1, 4)")
        self.assertEqual(answer.fetchall(), [(1, 1.75)])

    def test_a_missing_function_fails_only_its_statement(self):
        shop = self.connect()
        shop.create_function("shout", 1, str.upper)
        shop.create_function("regexp", 3, print)
        shop.create_aggregate("longest", 1, object)
        shop.create_collation("backward", print)
        for call in ["shout('a')", "regexp(1, 2, 3)", "longest(1)", "'a' < 'b' COLLATE backward"]:
            self.assertRaises(quire.OperationalError, shop.execute, f"SELECT {call}")

    def test_a_function_that_the_node_would_answer_differently_is_refused(self):
        shop = self.connect()
        for register, arguments, reason in [
            (shop.create_function, ("median", 1, print), "is no function"),
            (shop.create_aggregate, ("floor", 1, object), "is no aggregate"),
            (shop.create_function, ("LOWER", 1, str.lower), "ASCII"),
            (shop.create_window_function, ("median", 1, None), "cannot be removed"),
            (shop.create_collation, ("nocase", print), "cannot call Python"),
        ]:
            self.assertRaisesRegex(quire.NotSupportedError, reason, register, *arguments)


class Dates(NodeTest):
    def test_the_node_has_peewees_functions_for_dates(self):
        calls = "date_part('minute', '05:06'), date_trunc('month', '2020-03-04 05:06:07+02:00')"
        self.assertEqual(self.query(f"SELECT {calls}"), [(6, "2020-03-01 00:00:00")])
