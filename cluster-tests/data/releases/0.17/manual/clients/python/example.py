"""Sells tea. Start a cluster with `quire up`, then run `python example.py [URL]`."""

import contextlib
import sys

import quire

url = sys.argv[1] if len(sys.argv) > 1 else "quire://127.0.0.1:9001,127.0.0.1:9002/teashop"

with contextlib.closing(quire.connect(url)) as shop:
    shop.row_factory = quire.Row
    shop.execute("CREATE TABLE IF NOT EXISTS item(name TEXT PRIMARY KEY, stock INTEGER)")
    with shop:
        shop.execute("INSERT INTO item VALUES (?, ?) ON CONFLICT DO NOTHING", ("tea", 5))

    while True:
        try:
            with shop:
                # A transaction that reads and then writes begins with BEGIN IMMEDIATE.
                shop.execute("BEGIN IMMEDIATE")
                tea = shop.execute("SELECT stock FROM item WHERE name = 'tea'").fetchone()
                if tea["stock"] > 0:
                    shop.execute("UPDATE item SET stock = stock - 1 WHERE name = 'tea'")
            break
        except quire.TransactionRolledBack as error:
            # Nothing was kept, so it is safe to run the transaction again.
            print(error, file=sys.stderr)

    for item in shop.execute("SELECT name, stock FROM item"):
        print(f"{item['name']}: {item['stock']}")
