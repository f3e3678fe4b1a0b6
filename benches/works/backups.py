"""Whole databases out and in again, each in its store's own format. A work times one direction."""

from functools import partial

from . import samples
from .trial import PARITY, Rows, Trial, Work


def through_sql(trial: Trial, times_saving: bool) -> Rows:
    source = trial.sample(samples.items)
    target = trial.unused()
    path = trial.directory / "saved.sql"
    trial.run(
        source,
        quire=["export", source.name, str(path)],
        postgres=["pg_dump", f"--file={path}"],
        file=[f".output {path}", ".dump"],
        is_timed=times_saving,
    )
    trial.run(
        target,
        quire=["import", target.name, str(path)],
        postgres=["psql", f"--file={path}", "--single-transaction"],
        file=[f".read {path}"],
        is_timed=not times_saving,
    )
    return target.read("item")


def through_file(trial: Trial, times_saving: bool, is_compressed: bool) -> Rows:
    """sqlite3 compresses nothing."""
    source = trial.sample(samples.items)
    target = trial.unused()
    path = str(trial.directory / ("saved.db.zst" if is_compressed else "saved.db"))
    trial.run(
        source,
        quire=["backup" if is_compressed else "dump", source.name, path],
        postgres=["pg_dump", f"--file={path}", "--format=custom", f"--compress={int(is_compressed)}"],
        file=[f".backup {path}"],
        is_timed=times_saving,
    )
    restore = ["restore", source.name, path, f"--into={target.name}"]
    trial.run(
        target,
        quire=restore if is_compressed else ["import", target.name, path],
        postgres=["pg_restore", path, "--single-transaction"],
        file=[f".restore {path}"],
        is_timed=not times_saving,
    )
    return target.read("item")


through_dump = partial(through_file, is_compressed=False)
through_backup = partial(through_file, is_compressed=True)

WORKS = [
    Work("`export`: database as SQL", 100_000, partial(through_sql, times_saving=True), PARITY),
    Work("`import`: SQL of an export", 100_000, partial(through_sql, times_saving=False), PARITY),
    Work("`dump`", 100_000, partial(through_dump, times_saving=True)),
    Work("`import`: SQLite file", 100_000, partial(through_dump, times_saving=False), PARITY),
    Work("`backup`", 100_000, partial(through_backup, times_saving=True)),
    Work("`restore`", 100_000, partial(through_backup, times_saving=False)),
]
