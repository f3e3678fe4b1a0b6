"""One program of SQLAlchemy, on each store's dialect."""

import operator
import urllib.parse

from sqlalchemy import BigInteger, Engine, Integer, MetaData, create_engine, select
from sqlalchemy.dialects import registry
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from . import samples
from .databases import Database
from .trial import PARITY, Rows, Trial, Work

# An installation of the client would do this.
registry.register("sqlite.quire", "quire.dialect", "QuireDialect")

values = operator.attrgetter(*samples.COLUMNS)


class Base(DeclarativeBase):
    pass


class Item(Base):
    __tablename__ = "item"
    id: Mapped[int] = mapped_column(BigInteger().with_variant(Integer, "sqlite"), primary_key=True)
    name: Mapped[str]
    quantity: Mapped[int]
    price: Mapped[float]
    day: Mapped[str]


def connect(trial: Trial, database: Database) -> Engine:
    url = urllib.parse.urlsplit(database.url)
    engine = create_engine(
        trial.store.pick(
            quire=f"sqlite+quire://[{url.netloc}]{url.path}",
            postgres=f"postgresql+psycopg://{url.netloc}{url.path}?{url.query}",
            file=f"sqlite:///{url.path}",
        )
    )
    trial.cleanup.callback(engine.dispose)
    engine.connect().close()
    return engine


def load(trial: Trial) -> Rows:
    engine = connect(trial, trial.sample(samples.items))
    with Session(engine) as session, trial.timed():
        loaded = session.scalars(select(Item)).all()
    return map(values, loaded)


def add(trial: Trial) -> Rows:
    database = trial.new(samples.ITEM)
    engine = connect(trial, database)
    added = [Item(**fields) for fields in samples.fields_without_id(trial.size)]
    with Session(engine, expire_on_commit=False) as session, trial.timed():
        session.add_all(added)
        session.commit()
    # Each object must have got the id of its own row.
    return [*map(values, added), *database.read("item")]


def reflect(trial: Trial) -> Rows:
    engine = connect(trial, trial.sample(samples.linked_tables))
    metadata = MetaData()
    with trial.timed():
        metadata.reflect(engine)
    return [
        (
            table.name,
            [(column.name, column.type.python_type) for column in table.columns],
            [column.name for column in table.primary_key],
            [key.target_fullname for key in table.foreign_keys],
            [index.name for index in table.indexes],
        )
        for table in metadata.tables.values()
    ]


WORKS = [
    Work("SQLAlchemy: load objects", 20_000, load, PARITY),
    Work("SQLAlchemy: add objects", 5_000, add, PARITY),
    Work("SQLAlchemy: reflect tables", 200, reflect, PARITY),
]
