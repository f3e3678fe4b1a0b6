"""A program registers its SQL functions at each connect. It must start all the same."""

import quire

from .support import NodeTest


class Functions(NodeTest):
    def test_a_function_of_the_node_is_accepted_with_a_warning(self):
        shop = self.connect()
        for register in [
            lambda: shop.create_function("REGEXP", 2, print, deterministic=True),
            lambda: shop.create_function(name="concat", narg=3, func=print),
            lambda: shop.create_function("log", -1, print),
            lambda: shop.create_aggregate("percentile", 2, object),
            lambda: shop.create_window_function("median", 1, object),
        ]:
            with self.assertWarnsRegex(quire.CallbackIgnored, "the node's own") as caught:
                register()
            self.assertEqual(caught.filename, __file__)
        self.assertFalse(shop.in_transaction)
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
