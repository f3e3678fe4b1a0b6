"""Unchanged programs work while their leader is killed. The database must hold what they were told.

They need the packages of requirements.txt, clients/python in PYTHONPATH, and QUIRE_BIN.
"""

import os
import pathlib
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests import support

KILLS = 3


class Application(support.NodeTest):
    node_count = 3

    def setUp(self):
        super().setUp()
        self.entry_points = support.publish_entry_points()
        first, second, third = self.nodes.addresses
        self.program_url = f"sqlite+quire://{first}/{self.database}?host={second}&host={third}&timeout=60"

    def repeat_through_kills(self, step, threads):
        """Calls `step(thread, number)` without a pause. Each thread makes progress on each leader."""
        counts = [0] * threads
        stop = threading.Event()

        def work(thread):
            while not stop.is_set():
                step(thread, counts[thread])
                counts[thread] += 1

        def wait_for_progress():
            before = list(counts)
            deadline = time.monotonic() + 2 * support.WAIT_SECONDS_MAX
            while any(now < then + 2 for now, then in zip(counts, before, strict=True)):
                for worker in workers:
                    if worker.done():
                        worker.result()
                self.assertLess(time.monotonic(), deadline, "the program makes no progress")
                time.sleep(0.05)

        with ThreadPoolExecutor(threads) as pool:
            workers = [pool.submit(work, thread) for thread in range(threads)]
            try:
                wait_for_progress()
                for _ in range(KILLS):
                    self.nodes.kill_leader()
                    wait_for_progress()
            finally:
                stop.set()
        for worker in workers:
            worker.result()


class Mlflow(Application):
    def test_each_run_has_the_metrics_that_were_logged(self):
        os.environ["MLFLOW_DISABLE_TELEMETRY"] = "true"
        os.environ["MLFLOW_MODEL_CATALOG_URI"] = ""
        os.chdir(support.make_directory())
        from mlflow import MlflowClient
        from mlflow.entities import Metric, Param

        client = MlflowClient(self.program_url, self.program_url)
        experiment = client.create_experiment("tea")
        client.create_registered_model("blend")
        runs = []
        logged = []

        def train(_, number):
            run = client.create_run(experiment).info.run_id
            metrics = [Metric("loss", number + step / 1000, 1, step) for step in range(900)]
            client.log_batch(run, metrics, [Param("number", str(number))])
            client.create_model_version("blend", f"runs:/{run}/model", run)
            client.set_terminated(run)
            runs.append(run)
            logged.extend((run, metric.step, metric.value) for metric in metrics)

        self.repeat_through_kills(train, threads=1)

        self.assertCountEqual(self.query("SELECT run_uuid, step, value FROM metrics"), logged)
        self.assertCountEqual(self.query("SELECT run_uuid, status FROM runs"), [(run, "FINISHED") for run in runs])
        self.assertCountEqual(self.query("SELECT version, run_id FROM model_versions"), enumerate(runs, 1))
        found = client.search_runs([experiment], "metrics.loss > 2", order_by=["metrics.loss"])
        self.assertEqual([run.info.run_id for run in found], runs[2:])


class FastApi(Application):
    def start_server(self):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            command = [sys.executable, "-B", "-m", "uvicorn", "users_app:app", "--log-level", "warning"]
            path = f"{support.PACKAGE}{os.pathsep}{self.entry_points}"
            server = subprocess.Popen(
                [*command, "--timeout-keep-alive", "600", "--fd", str(listener.fileno())],
                cwd=pathlib.Path(__file__).parent,
                env=os.environ | {"DATABASE_URL": self.program_url, "PYTHONPATH": path},
                pass_fds=[listener.fileno()],
            )
            self.addCleanup(server.wait)
            self.addCleanup(server.kill)
            return f"http://127.0.0.1:{listener.getsockname()[1]}"

    def test_each_user_has_the_address_that_was_confirmed(self):
        import httpx

        http = self.enterContext(
            httpx.Client(base_url=self.start_server(), timeout=2 * support.WAIT_SECONDS_MAX, trust_env=False)
        )
        confirmed = []

        def sign_up(thread, number):
            email = f"user{thread}.{number}@example.com"
            account = {"email": email, "password": "tea"}
            user = http.post("/register", json=account).raise_for_status().json()
            self.assertEqual(http.post("/register", json=account).status_code, 400)

            login = http.post("/login", data={"username": email, "password": "tea"}).raise_for_status()
            headers = {"Authorization": f"Bearer {login.json()['access_token']}"}
            http.patch("/users/me", json={"email": f"new.{email}"}, headers=headers).raise_for_status()
            confirmed.append((user["id"], f"new.{email}"))

        self.repeat_through_kills(sign_up, threads=3)

        self.assertCountEqual(self.query("SELECT id, email FROM user"), confirmed)
