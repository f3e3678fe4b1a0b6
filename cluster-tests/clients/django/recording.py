"""Settings for Django's own tests. The runner writes the outcome of each test to the file RESULTS."""

import json
import os
import unittest
from pathlib import Path

from django.test.runner import DiscoverRunner


def database(name):
    if addresses := os.environ["ADDRESSES"]:
        return {"ENGINE": "quire.django", "HOST": addresses, "NAME": name}
    return {"ENGINE": "django.db.backends.sqlite3"}


DATABASES = {name: database(name) for name in ("default", "other")}
SECRET_KEY = "only for tests"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
TEST_RUNNER = "recording.Runner"


class Result(unittest.TextTestResult):
    def startTestRun(self):
        self.outcomes = {}

    def addSuccess(self, test):
        super().addSuccess(test)
        self.outcomes[test.id()] = "ok"

    def stopTestRun(self):
        for test, why in self.errors + self.failures + self.skipped:
            self.outcomes[getattr(test, "test_case", test).id()] = why[-700:]
        Path(os.environ["RESULTS"]).write_text(json.dumps(self.outcomes))


class Runner(DiscoverRunner):
    def get_resultclass(self):
        return Result
