"""Lists the public API of the Python client, or checks that the client still offers a list.

    python_api.py CLIENT > python.txt    CLIENT is clients/python of the release
    python_api.py CLIENT python.txt      prints what CLIENT has lost, and then fails

A line is a name, a name with its value or with a base class, or a function with its parameters.
A later release may add optional parameters, if each earlier call keeps its meaning.
"""

from __future__ import annotations

import ast
import importlib
import inspect
import re
import sys
from collections.abc import Callable, Iterator
from inspect import Parameter
from pathlib import Path
from typing import Any

# All names in `__all__` of these modules are public.
MODULES = ["quire", "quire.events", "quire.django"]
# These are public in a module without `__all__`.
NAMES = ["quire.sqlalchemy.retrying"]
# SQLAlchemy and Django load these classes by their names, and programs derive from them.
PLUGINS = ["quire.dialect.QuireDialect", "quire.django.base.DatabaseWrapper"]
# Programs get these from a call, so their constructors are private.
HANDLES = {"Checkpoint", "Database", "Lease", "Log", "Subscription"}
PROTOCOLS = {"__enter__", "__exit__", "__iter__", "__next__"}
LITERALS = (str, bytes, int, float, tuple, type(None))


class Opaque:
    """Stands for a default that is no literal."""

    def __repr__(self) -> str:
        return "..."


def is_ours(value: object) -> bool:
    return str(getattr(value, "__module__", "")).partition(".")[0] == "quire"


def signature(function: Callable[..., Any]) -> str:
    """Returns the parameters without their annotations."""
    parameters = []
    for parameter in inspect.signature(function).parameters.values():
        default = parameter.default
        if default is not Parameter.empty and not isinstance(default, LITERALS):
            default = Opaque()
        parameters.append(parameter.replace(annotation=Parameter.empty, default=default))
    return str(inspect.Signature(parameters))


def describe_class(path: str, kind: type) -> Iterator[str]:
    for base in kind.__mro__[1:-1]:
        # Our own modules are private, so their classes count by name.
        module = "" if is_ours(base) else f"{base.__module__}."
        yield f"{path} is {module}{base.__name__}"

    ours = [base for base in kind.__mro__ if is_ours(base)]
    has_constructor = any("__init__" in vars(base) or "__new__" in vars(base) for base in ours)
    if has_constructor and kind.__name__ not in HANDLES:
        yield path + signature(kind)

    names: set[str] = set()
    for base in ours:
        names.update(vars(base), inspect.get_annotations(base))
        names.update(re.findall(r"\bself\.(\w+)", inspect.getsource(base)))
    for name in sorted(it for it in names if not it.startswith("_") or it in PROTOCOLS):
        member = getattr(kind, name, None)
        yield f"{path}.{name}"
        if inspect.isfunction(member):
            yield f"{path}.{name}{signature(member)}"
        elif isinstance(member, property) and member.fset:
            yield f"{path}.{name} can be set"


def public_paths() -> Iterator[str]:
    for module in map(importlib.import_module, MODULES):
        yield from (f"{module.__name__}.{name}" for name in sorted(module.__all__))
    yield from NAMES


def describe() -> Iterator[str]:
    for path in public_paths():
        module_name, _, name = path.rpartition(".")
        value = getattr(importlib.import_module(module_name), name)
        yield path
        if inspect.isclass(value) and is_ours(value):
            yield from describe_class(path, value)
        elif inspect.isfunction(value) and is_ours(value):
            yield path + signature(value)
        # The version of SQLite rises with ours.
        elif isinstance(value, LITERALS) and not name.startswith("sqlite_version"):
            yield f"{path} = {value!r}"

    for path in PLUGINS:
        module_name, _, name = path.rpartition(".")
        if inspect.isclass(getattr(importlib.import_module(module_name), name)):
            yield path


def parse(line: str) -> inspect.Signature:
    """Reads the parameters of a line. Each default stays a text."""
    [function] = ast.parse(f"def f{line[line.index('(') :]}: pass").body
    assert isinstance(function, ast.FunctionDef)
    given = function.args

    def make(argument: ast.arg, kind: Any, default: ast.expr | None = None) -> Parameter:
        text = ast.unparse(default) if default else Parameter.empty
        return Parameter(argument.arg, kind, default=text)

    kinds = [(it, Parameter.POSITIONAL_ONLY) for it in given.posonlyargs]
    positional = [*kinds, *((it, Parameter.POSITIONAL_OR_KEYWORD) for it in given.args)]
    defaults = [None] * (len(positional) - len(given.defaults)) + given.defaults
    found = [make(*it, default) for it, default in zip(positional, defaults, strict=True)]
    if given.vararg:
        found.append(make(given.vararg, Parameter.VAR_POSITIONAL))
    for argument, default in zip(given.kwonlyargs, given.kw_defaults, strict=True):
        found.append(make(argument, Parameter.KEYWORD_ONLY, default))
    if given.kwarg:
        found.append(make(given.kwarg, Parameter.VAR_KEYWORD))
    return inspect.Signature(found)


def takes_each_call(old: inspect.Signature, new: inspect.Signature) -> bool:
    """True when each call that `old` takes has the same meaning for `new`."""
    listed = list(new.parameters.values())
    unmatched = dict(new.parameters)
    for at, was in enumerate(old.parameters.values()):
        if was.kind in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD):
            fits = [it for it in listed if it.kind == was.kind]
        elif was.kind == Parameter.POSITIONAL_ONLY:
            fits = [it for it in listed[at : at + 1] if it.kind <= it.POSITIONAL_OR_KEYWORD]
        else:
            among = listed if was.kind == Parameter.KEYWORD_ONLY else listed[at : at + 1]
            kinds = (was.kind, Parameter.POSITIONAL_OR_KEYWORD)
            fits = [it for it in among if it.name == was.name and it.kind in kinds]
        if not fits or was.default not in (Parameter.empty, fits[0].default):
            return False
        del unmatched[fits[0].name]

    return all(
        it.default is not Parameter.empty or it.kind in (it.VAR_POSITIONAL, it.VAR_KEYWORD)
        for it in unmatched.values()
    )


def find_lost(recorded: list[str], offered: list[str]) -> Iterator[str]:
    functions = {it.partition("(")[0]: it for it in offered if re.match(r"[\w.]+\(", it)}
    for line in recorded:
        now = functions.get(line.partition("(")[0]) if "(" in line else None
        if line not in offered and not (now and takes_each_call(parse(line), parse(now))):
            yield f"{line} is now {now or 'gone'}"


def main() -> None:
    sys.path.insert(0, sys.argv[1])
    offered = list(describe())
    if len(sys.argv) == 2:
        print(*offered, sep="\n")
    elif lost := list(find_lost(Path(sys.argv[2]).read_text().splitlines(), offered)):
        sys.exit("\n".join(lost))


if __name__ == "__main__":
    main()
