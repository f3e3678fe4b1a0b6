"""A program registers its SQL functions at each connect. It must start if the node has them."""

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

    def test_any_other_function_is_refused(self):
        shop = self.connect()
        for register, arguments, reason in [
            (shop.create_function, ("it's", 1, print), "no function it's"),
            (shop.create_function, ("regexp", 3, print), "of 3 arguments"),
            (shop.create_function, ("median", 1, print), "no function median"),
            (shop.create_aggregate, ("floor", 1, object), "no aggregate floor"),
            (shop.create_function, ("LOWER", 1, str.lower), "ASCII"),
            (shop.create_window_function, ("median", 1, None), "cannot be removed"),
            (shop.create_collation, ("nocase", print), "cannot call Python"),
        ]:
            self.assertRaisesRegex(quire.NotSupportedError, reason, register, *arguments)
