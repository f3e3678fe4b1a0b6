"""Unchanged commands that insist on a SQLite file do their main job on a cluster.

Each starts with the `sitecustomize.py` of the client's README. They need the packages of
requirements.txt, clients/python in PYTHONPATH, and QUIRE_BIN.
"""

import contextlib
import json
import os
import sqlite3
import subprocess
import sys
import wave

from tests import support

SITECUSTOMIZE = """
import pathlib

import quire

path = pathlib.Path({path!r})
quire.redirect({{path: {url!r}}}, timeout=60, failover_timeout=60)
path.touch()
"""
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n"


class Redirected(support.NodeTest):
    def setUp(self):
        super().setUp()
        self.home = support.make_directory()
        self.path = self.home / "shop.db"
        site = support.make_directory()
        (site / "sitecustomize.py").write_text(SITECUSTOMIZE.format(path=str(self.path), url=self.url))
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.home),
            "PYTHONPATH": f"{site}{os.pathsep}{support.PACKAGE}",
            "COVERAGE_FILE": str(self.path),
        }

    def run_module(self, *arguments, status=0):
        done = subprocess.run(
            [sys.executable, "-B", "-m", *arguments],
            cwd=self.home,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * support.WAIT_SECONDS_MAX,
            check=False,
        )
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        self.assertFalse(self.path.exists() and self.path.stat().st_size, "the program has written the file")
        return done.stdout

    def make_shop(self):
        self.connect().executescript("CREATE TABLE item(name); INSERT INTO item VALUES ('tea'), ('jam')")

    def test_beets_imports_and_lists(self):
        import mediafile

        album = self.home / "album"
        album.mkdir()
        for title in ("Tea", "Jam"):
            with wave.open(str(album / f"{title}.wav"), "wb") as sound:
                sound.setparams((1, 2, 8000, 0, "NONE", ""))
                sound.writeframes(bytes(1600))
            tags = mediafile.MediaFile(album / f"{title}.wav")
            tags.update({"title": title, "artist": "Kettle", "album": "Breakfast"})
            tags.save()
        # The default plugin would ask a server about the album.
        (self.home / "beets.yaml").write_text("plugins: []")
        beets = ["beets", "--config", "beets.yaml", "--library", self.path, "--directory", "music"]

        self.run_module(*beets, "import", "--noautotag", "--quiet", album)
        self.assertCountEqual(self.query("SELECT title FROM items"), [("Tea",), ("Jam",)])

        # beets makes a backup before each migration that it has not run yet.
        self.connect().executescript("DELETE FROM migrations WHERE rowid = 1")
        listed = self.run_module(*beets, "list", "title:tea")
        self.assertEqual([line for line in listed.splitlines() if "Kettle" in line], ["Kettle - Breakfast - Tea"])
        [backup] = self.home.glob("*.bak")
        with contextlib.closing(sqlite3.connect(backup)) as copy:
            self.assertEqual(copy.execute("SELECT count(*) FROM items").fetchone(), (2,))

    def test_coverage_runs_and_reports(self):
        (self.home / "brew.py").write_text("cups = 1\nif cups > 1:\n    print('a pot')\nprint('a cup')\n")
        self.assertEqual(self.run_module("coverage", "run", "--include", "brew.py", "brew.py"), "a cup\n")
        self.assertEqual(self.query("SELECT path FROM file"), [(str(self.home / "brew.py"),)])
        self.assertRegex(self.run_module("coverage", "report", "--show-missing"), r"brew.py +4 +1 +75% +3\n")

    def test_datasette_serves_pages_and_limits_their_time(self):
        self.make_shop()
        datasette = ["datasette", self.path, "--setting", "sql_time_limit_ms", "60000", "--get"]
        self.assertRegex(self.run_module(*datasette, "/shop/item"), r"(?s)2 rows.*>tea</td>.*>jam</td>")
        self.assertIn(">TEA</td>", self.run_module(*datasette, "/shop?sql=SELECT+upper(name)+FROM+item"))
        stopped = self.run_module(*datasette, f"/shop.json?_timelimit=50&sql={ENDLESS}", status=1)
        self.assertEqual(json.loads(stopped)["title"], "SQL Interrupted")

    def test_sqlite_utils_dumps(self):
        self.make_shop()
        with contextlib.closing(sqlite3.connect(":memory:")) as copy:
            copy.executescript(self.run_module("sqlite_utils", "dump", self.path))
            self.assertEqual(copy.execute("SELECT * FROM item").fetchall(), [("tea",), ("jam",)])
