"""Runs Django's own tests of its ORM, migrations and transactions on plain SQLite and on Quire.

Usage: python suite.py ADDRESSES SOURCE [LABEL...]

SOURCE is Django's unpacked source distribution. The program fails if Quire passes less than 99% of
the tests that pass on SQLite, or fails one that `differences.txt` does not list.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent

# Django's test applications for models, queries, schemas, migrations and transactions.
LABELS = """
aggregation aggregation_regress annotations backends basic bulk_create composite_pk constraints
custom_columns custom_lookups custom_managers custom_methods custom_pk datatypes dates datetimes
db_functions db_utils defer defer_regress delete delete_regress empty expressions expressions_case
expressions_window extra_regress field_defaults field_subclassing filtered_relation fixtures
fixtures_regress force_insert_update foreign_object from_db_value generic_relations
generic_relations_regress get_earliest_or_latest get_or_create indexes inspectdb introspection
known_related_objects lookup m2m_* m2o_recursive managers_regress many_to_* max_lengths
migrate_signals migration_test_data_persistence migrations migrations2 model_fields model_indexes
model_inheritance model_inheritance_regress model_options model_package model_regress
multiple_database mutually_referential nested_foreign_keys null_* one_to_one or_lookups
order_with_respect_to ordering prefetch_related proxy_model* queries queryset_pickle raw_query
reserved_names reverse_lookup save_delete_hooks schema select_for_update select_related*
string_lookup timezones transaction_hooks transactions unmanaged_models update update_only_fields
xor_lookups
"""


def start(source, labels, results, addresses):
    paths = [HERE, HERE.parents[2] / "clients/python", source]
    environment = {"PYTHONPATH": os.pathsep.join(map(str, paths)), "RESULTS": str(results), "ADDRESSES": addresses}
    command = [sys.executable, "runtests.py", "--settings=recording", "--parallel=1", "--noinput", *labels]
    with open(results.with_suffix(".log"), "w") as log:
        return subprocess.Popen(command, cwd=source / "tests", env=os.environ | environment, stdout=log, stderr=log)


def main():
    addresses, source = sys.argv[1], Path(sys.argv[2]).resolve()
    labels = sys.argv[3:] or [it.name for label in LABELS.split() for it in sorted(source.glob(f"tests/{label}"))]
    with tempfile.TemporaryDirectory() as directory:
        files = [Path(directory, name) for name in ("sqlite.json", "quire.json")]
        for process in [start(source, labels, file, at) for file, at in zip(files, ["", addresses], strict=True)]:
            process.wait()
        for file in files:
            if not file.exists():
                sys.exit(file.with_suffix(".log").read_text()[-4000:])
        plain, ours = (json.loads(file.read_text()) for file in files)
    passing = [name for name, outcome in plain.items() if outcome == "ok"]
    failing = [name for name in passing if ours.get(name) != "ok"]
    lines = (HERE / "differences.txt").read_text().splitlines()
    known = tuple(line for line in lines if line and not line.startswith("#"))
    unknown = [name for name in failing if not name.startswith(known)]
    for name in unknown:
        print(f"{name}: {ours.get(name, 'did not run')}\n")
    share = 1 - len(failing) / len(passing)
    print(f"{len(passing) - len(failing)} of the {len(passing)} tests that pass on SQLite pass on Quire: {share:.2%}")
    sys.exit(1 if unknown or share < 0.99 else 0)


if __name__ == "__main__":
    main()
