"""A new Django project uses the back end as its README says: migrations, the admin, the test runner."""

import os
import subprocess
import sys
import unittest
from unittest import mock

from . import support
from .test_credentials import start_secure_nodes

MODELS = """
from django.db import models

class Author(models.Model):
    name = models.CharField(max_length=%d)

class Book(models.Model):
    author = models.ForeignKey(Author, models.CASCADE)
    written = models.DateTimeField(auto_now_add=True)
"""

ADMIN = """
from django.contrib import admin
from .models import Author, Book

admin.site.register(Author)
admin.site.register(Book, date_hierarchy="written")
"""

TESTS = """
from django.contrib.auth.models import User
from django.test import TestCase, TransactionTestCase
from .models import Author, Book

class Admin(TestCase):
    def test_pages(self):
        self.client.force_login(User.objects.create_superuser("ann"))
        self.assertEqual(self.client.post("/admin/shop/author/add/", {"name": "é"}).status_code, 302)
        Book.objects.create(author=Author.objects.get(name="é"))
        self.assertContains(self.client.get("/admin/shop/book/"), "1 book")

class Flushed(TransactionTestCase):
    def test_write(self):
        Author.objects.create(name="a")
        self.assertEqual(Author.objects.count(), 1)
"""


@support.needs("django")
class Django(unittest.TestCase):
    def manage(self, *words, program=("manage.py",)):
        environment = os.environ | {"PYTHONPATH": str(support.PACKAGE)}
        command = [sys.executable, *program, *words]
        done = subprocess.run(command, cwd=self.project, env=environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_a_project_from_its_start(self):
        nodes, self.project = support.start_nodes(3), support.make_directory()
        self.manage("startproject", "site1", ".", program=("-m", "django"))
        self.manage("startapp", "shop")
        database = {"ENGINE": "quire.django", "HOST": ",".join(nodes.addresses), "NAME": "django"}
        with open(self.project / "site1/settings.py", "a") as settings:
            settings.write(f"DATABASES = {{'default': {database}}}\nINSTALLED_APPS += ['shop']\n")
        for name, text in [("models", MODELS % 10), ("admin", ADMIN), ("tests", TESTS)]:
            (self.project / f"shop/{name}.py").write_text(text)
        self.manage("makemigrations")
        self.manage("migrate")
        self.manage("shell", "-c", "Book.objects.create(author=Author.objects.create(name='a'))")

        # This migration rebuilds the parent table, which must keep the child's row.
        nodes.kill_leader()
        (self.project / "shop/models.py").write_text(MODELS % 20)
        self.manage("makemigrations")
        self.manage("migrate")
        self.assertIn('"model": "shop.book"', self.manage("dumpdata", "shop"))
        table = 'CREATE TABLE "tag" ("name" text COLLATE nocase, "code" text, constraint "one" unique (name, code))'
        self.manage("shell", "-c", f"from django.db import connection; connection.cursor().execute('{table}')")
        inspected = self.manage("inspectdb")
        self.assertNotIn("_quire_", inspected)
        self.assertIn("name = models.TextField(db_collation='nocase'", inspected)
        self.assertIn("unique_together = (('name', 'code'),)", inspected)

        self.assertIn("Ran 2 tests", self.manage("test", "--parallel=2"))
        self.assertNotIn("test_django", nodes.manage("database", "list"))

    def test_dbshell_gets_the_token_but_not_on_its_command_line(self):
        nodes, files = start_secure_nodes()
        token = (files / "token").read_text().strip()
        self.project = support.make_directory()
        spy = self.project / "quire"
        spy.write_text(f'#!/bin/sh\necho "$@"\nenv | grep qt_\nexec "{os.environ["QUIRE_BIN"]}" "$@"\n')
        spy.chmod(0o755)
        self.enterContext(mock.patch.dict(os.environ, PATH=f"{self.project}:{os.environ['PATH']}"))

        tls = {"ca_file": str(files / "ca.pem")}
        for access in [{"PASSWORD": token, "OPTIONS": tls}, {"OPTIONS": tls | {"token": token}}]:
            database = {"ENGINE": "quire.django", "HOST": ",".join(nodes.addresses), "NAME": "shell"} | access
            (self.project / "secure.py").write_text(f"DATABASES = {{'default': {database}}}")
            words = ["dbshell", "--settings=secure", "--", "--create", "SELECT upper('tea')"]
            output = self.manage(*words, program=("-B", "-m", "django"))
            self.assertIn("TEA", output)
            self.assertNotIn(token, output)
