"""Turns the trials into one table, and names the rows that miss their limits."""

import statistics
from collections import defaultdict

from .databases import FileStore, PostgresStore, QuireStore
from .trial import Trial, Work

MEDIAN_RATIO_MIN = 1.5


class Outcome:
    """The trials of one work. `size` is the larger of its two sizes."""

    def __init__(self, work: Work, size: int) -> None:
        self.work = work
        self.size = size
        # By store and size, in the order of the rounds.
        self.seconds: dict[tuple[str, int], list[float]] = defaultdict(list)
        self.memory_mib: dict[int, float] = {}
        # Of Quire's client at the larger size, in the order of the rounds.
        self.client_seconds: list[float] = []

    def add(self, trial: Trial) -> None:
        assert trial.seconds is not None, "each work times a part of itself"
        self.seconds[trial.store.title, trial.size].append(trial.seconds)
        if isinstance(trial.store, QuireStore) and trial.memory_mib:
            self.memory_mib[trial.size] = max(trial.memory_mib, self.memory_mib.get(trial.size, 0))
        if isinstance(trial.store, QuireStore) and trial.client_seconds and trial.size == self.size:
            self.client_seconds.append(trial.client_seconds)

    def times_as_long(self, store: str, size: int, base_size: int) -> float:
        """Returns the median of the rounds' ratios of a store's time to that of Quire."""
        rounds = zip(self.seconds[store, size], self.seconds[QuireStore.title, base_size], strict=True)
        return statistics.median(seconds / base for seconds, base in rounds)

    def ratio(self, rival: str = PostgresStore.title) -> float:
        return self.times_as_long(rival, self.size, self.size)

    def ratio_of_client(self) -> float:
        """Returns the ratio to PostgreSQL if the cluster took no time at all."""
        rounds = zip(self.seconds[PostgresStore.title, self.size], self.client_seconds, strict=True)
        return statistics.median(seconds / client for seconds, client in rounds)

    def growth(self) -> float:
        return self.times_as_long(QuireStore.title, self.size, self.size // 10)

    def line(self) -> str:
        cells = [
            self.work.name,
            f"{self.size:,}",
            f"{statistics.median(self.seconds[QuireStore.title, self.size]) * 1000:,.0f}",
            f"{self.ratio():.2f}",
            f"{self.work.ratio_min or ''}",
            f"{self.ratio_of_client():.2f}" if self.client_seconds else "",
            f"{self.ratio(FileStore.title):.2f}",
            f"{self.growth():.1f}",
            ", ".join(f"{mib:.0f}" for mib in self.memory_mib.values()),
        ]
        return f"| {' | '.join(cells)} |"


def print_table(outcomes: list[Outcome]) -> None:
    outcomes = sorted(outcomes, key=Outcome.ratio)
    print("Ratios are speeds: below 1, Quire is slower. Growth is its time against that for a tenth of the size.")
    print("The client alone has the ratio to PostgreSQL that a cluster would give if it took no time.\n")
    ratios = "To PostgreSQL | Limit | Client alone | To a file"
    print(f"| Work | Size | Quire, ms | {ratios} | Growth | Command's MiB: tenth, whole |")
    print("|---|" + "---:|" * 8)
    for outcome in outcomes:
        print(outcome.line())

    median = statistics.median(outcome.ratio() for outcome in outcomes)
    print(f"\nThe median of {len(outcomes)} rows is {median:.2f} of PostgreSQL's speed.\n")
    if median < MEDIAN_RATIO_MIN:
        print(f"MISSED: the median is below {MEDIAN_RATIO_MIN}")
    for outcome in outcomes:
        work = outcome.work
        if work.ratio_min and outcome.ratio() < work.ratio_min:
            print(f"MISSED: {work.name}: the ratio {outcome.ratio():.2f} is below {work.ratio_min}")
        if outcome.growth() > work.growth_max:
            print(f"MISSED: {work.name}: the growth {outcome.growth():.1f} is above {work.growth_max}")
