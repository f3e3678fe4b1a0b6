"""Facts about an SQL text: its statements, their kinds and their parameters.

Invariant: the functions are pure. They do not check the syntax; the node does.
"""

import enum
import functools
import re
import sqlite3
import types
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from .errors import make_error

_NAME = r"[0-9A-Za-z_$\x80-\U0010ffff]"
_BLANK = r"[ \t\n\f\r\ufeff]+ | --[^\n]* | /\*.*?(?:\*/|\Z)"
_WORD = rf"""(?:'[^']*')+ | (?:"[^"]*")+ | (?:`[^`]*`)+ | \[[^\]]*\]
    | \?[0-9]* | [:@$\#] (?:::)* {_NAME} (?:{_NAME}|::)* (?:\([^\s)]*\))?
    | {_NAME}+ | ."""
# Several tokens, none of which can hide a semicolon. They do not end within a name or a `?1`.
_SIMPLE_TOKENS = rf"""[^;'"`\[/:@$\#-]+ (?<!{_NAME}|\?)"""
_TOKEN = re.compile(f"{_BLANK} | {_WORD}", re.VERBOSE | re.DOTALL)
_TOKEN_UNLESS_BLANK = re.compile(f"{_BLANK} | ({_WORD})", re.VERBOSE | re.DOTALL)
# A script's text up to its next semicolon. A long statement comes in parts, because `re` keeps
# memory for each repetition.
_SCRIPT_PART = re.compile(
    f"(?:{_BLANK})* (?P<text> (?: {_SIMPLE_TOKENS} | {_BLANK} | (?!;)(?:{_WORD}) ){{0,1000}} ) (?P<semicolon> ;)?",
    re.VERBOSE | re.DOTALL,
)
PARAMETERS_MAX = 250_000
# Long texts have a cache of few entries, and still longer ones have none. So the caches stay small.
_SHORT_CHARACTERS_MAX = 4096
_LONG_CHARACTERS_MAX = 256 << 10

_PLAIN_TYPES = frozenset({int, float, str, bytes, bool, types.NoneType})
_PLAIN_ADAPTER_KEYS = frozenset((kind, sqlite3.PrepareProtocol) for kind in _PLAIN_TYPES)

_ROW_VERBS = ("insert", "update", "delete", "replace")
_SESSION_PRAGMAS = (
    "busy_timeout",
    "cache_size",
    "case_sensitive_like",
    "foreign_keys",
    "ignore_check_constraints",
    "legacy_alter_table",
    "query_only",
    "recursive_triggers",
    "secure_delete",
)


class Kind(enum.Enum):
    # Stores nothing in the database.
    READ = enum.auto()
    # Must run once, so it needs a request id.
    WRITE = enum.auto()
    # May write, but a second run does no harm: VACUUM, CREATE TEMP and unknown statements.
    MAINTENANCE = enum.auto()
    # PRAGMA that changes a setting of the connection.
    SETTING = enum.auto()
    BEGIN = enum.auto()
    COMMIT = enum.auto()
    ROLLBACK = enum.auto()
    SAVEPOINT = enum.auto()
    RELEASE = enum.auto()
    ROLLBACK_TO = enum.auto()


@dataclass(frozen=True)
class Statement:
    text: str
    # The first word in lower case, or the first word after a WITH clause.
    verb: str
    kind: Kind
    # Name of the savepoint or the setting. For maintenance: "vacuum", "auto_vacuum" or none.
    name: str
    # Name of each parameter, with its first character. `None` for a plain `?`.
    parameters: tuple[str | None, ...]
    has_rows: bool
    # Set for INSERT, UPDATE, DELETE and REPLACE, also after WITH.
    changes_rows: bool
    # Set if the statement begins with one of these four words. `sqlite3` calls this DML.
    is_dml: bool
    inserts: bool
    creates_temporary: bool
    reads_rowid: bool
    reads_changes: bool
    # Set if the request runs the statement for several rows of parameters.
    is_batch: bool = False
    # Set if the client only asks whether the text compiles. A replay may give other rows.
    is_probe: bool = False


def split(script: str) -> Iterator[str]:
    """Yields the statements of a script, without the empty ones."""
    if "\0" in script:
        raise sqlite3.ProgrammingError("the query contains a null character")
    start = None
    for part in _SCRIPT_PART.finditer(script):
        if start is None and part["text"]:
            start = part.start("text")
        # A semicolon within a trigger does not end it.
        if start is not None and part["semicolon"] and sqlite3.complete_statement(script[start : part.end()]):
            yield script[start : part.end("text")]
            start = None
    if start is not None:
        yield script[start:]


def tokenize(text: str) -> list[str]:
    """Returns all parts of the text, also its blanks and comments."""
    return _TOKEN.findall(text)


def parse(text: str) -> Statement:
    """Describes the only statement of `text`."""
    if len(text) <= _SHORT_CHARACTERS_MAX:
        return _parse_short(text)
    return _parse_long(text) if len(text) <= _LONG_CHARACTERS_MAX else _parse(text)


def find_plain_types() -> frozenset[type]:
    """Returns types that need no adapter. The search for one costs more than a value's encoding."""
    return _PLAIN_TYPES if _PLAIN_ADAPTER_KEYS.isdisjoint(sqlite3.adapters) else frozenset()


def bind(statement: Statement, parameters: Any, plain_types: frozenset[type] = frozenset()) -> Sequence[Any]:
    """Returns the values in the order of the statement's parameters, after their adapters."""
    if type(parameters) in (tuple, list) and len(parameters) == len(statement.parameters):
        values = parameters
    elif isinstance(parameters, dict):
        values = [_look_up(parameters, name, n) for n, name in enumerate(statement.parameters, 1)]
    elif hasattr(parameters, "__getitem__") and hasattr(parameters, "__len__"):
        if len(parameters) != len(statement.parameters):
            raise sqlite3.ProgrammingError(
                "Incorrect number of bindings supplied. The current statement uses "
                f"{len(statement.parameters)}, and there are {len(parameters)} supplied."
            )
        values = [parameters[n] for n in range(len(parameters))]
    else:
        raise sqlite3.ProgrammingError("parameters are of unsupported type")

    if plain_types.issuperset(map(type, values)):
        return values
    return [value if type(value) in plain_types else _adapt(value) for value in values]


def _adapt(value: Any) -> Any:
    return sqlite3.adapt(value, sqlite3.PrepareProtocol, value)


def _look_up(parameters: dict[str, Any], name: str | None, position: int) -> Any:
    if name is None:
        raise sqlite3.ProgrammingError(
            f"Binding {position} has no name, but you supplied a dictionary (which has only names)."
        )
    try:
        return parameters[name[1:]]
    except LookupError:
        message = f"You did not supply a value for binding parameter :{name[1:]}."
        raise sqlite3.ProgrammingError(message) from None


def _parse(text: str) -> Statement:
    text, *others = list(split(text)) or [""]
    if others:
        raise sqlite3.ProgrammingError("You can only execute one statement at a time.")
    tokens = list(filter(None, _TOKEN_UNLESS_BLANK.findall(text)))
    # SQLite ignores the case of ASCII letters only. No token has a NUL.
    words = "\0".join(tokens).encode().lower().decode().split("\0")
    verb = _find_verb(words)
    kind, name = _classify(verb, words)
    return Statement(
        text=text,
        verb=verb,
        kind=kind,
        name=name,
        parameters=_find_parameters(tokens),
        has_rows=verb in ("select", "values", "explain", "pragma")
        or (verb in _ROW_VERBS and "returning" in words),
        changes_rows=verb in _ROW_VERBS,
        is_dml=words[0] in _ROW_VERBS,
        inserts=verb in ("insert", "replace"),
        creates_temporary=_creates_temporary(words),
        reads_rowid=verb != "create" and _calls(words, "last_insert_rowid"),
        reads_changes=verb != "create" and _calls(words, "changes"),
    )


_parse_short = functools.lru_cache(maxsize=512)(_parse)
_parse_long = functools.lru_cache(maxsize=16)(_parse)


def _calls(words: list[str], function: str) -> bool:
    """True if the statement calls the function without arguments."""
    if function not in "".join(words):
        return False
    return (function, "(", ")") in zip(map(_unquote, words), words[1:], words[2:])


def _find_verb(words: list[str]) -> str:
    """Returns the first word of the statement, or the first word after its WITH clause."""
    if words[0] != "with":
        return words[0]
    depth = 0
    for word, after in zip(words, words[1:]):
        depth += (word == "(") - (word == ")")
        if word == ")" and depth == 0 and after not in (",", "as"):
            return after
    return "with"


def _classify(verb: str, words: list[str]) -> tuple[Kind, str]:
    if verb == "explain" and "pragma" in words[:4]:
        # SQLite changes a setting while it prepares the PRAGMA, so even EXPLAIN has that effect.
        kind, name = _classify("pragma", words[words.index("pragma") :])
        if kind is Kind.SETTING:
            return kind, name
    if verb in ("select", "values", "explain", ""):
        return Kind.READ, ""
    if _creates_temporary(words):
        # With a request id, a repeat on a new link would succeed and create nothing.
        return Kind.MAINTENANCE, ""
    if verb in (*_ROW_VERBS, "create", "alter", "drop"):
        return Kind.WRITE, ""
    if verb == "pragma":
        return _classify_pragma(words[3:] if words[2:3] == ["."] else words[1:])
    match words:
        case ["begin", *_]:
            return Kind.BEGIN, ""
        case ["vacuum", *_]:
            return Kind.MAINTENANCE, "vacuum"
        case ["savepoint", name]:
            return Kind.SAVEPOINT, _unquote(name)
        case ["release", name] | ["release", "savepoint", name]:
            return Kind.RELEASE, _unquote(name)
        case ["rollback", *middle, name] if "to" in middle:
            return Kind.ROLLBACK_TO, _unquote(name)
        case ["commit" | "end" | "rollback", *rest]:
            # The client sends its own text for these statements, so the node cannot check them.
            if rest and (rest[0] != "transaction" or len(rest) > 2):
                raise make_error(sqlite3.SQLITE_ERROR, f'near "{rest[-1]}": syntax error')
            return Kind.ROLLBACK if verb == "rollback" else Kind.COMMIT, ""
    return Kind.MAINTENANCE, ""


def _classify_pragma(words: list[str]) -> tuple[Kind, str]:
    name, has_value = _unquote(words[0]) if words else "", len(words) > 1
    if has_value and name in _SESSION_PRAGMAS:
        return Kind.SETTING, name
    if has_value and name == "quire_client_function":
        # Each function is a setting of its own.
        return Kind.SETTING, " ".join(words)
    if has_value and name in ("user_version", "application_id"):
        return Kind.WRITE, ""
    if has_value and name == "auto_vacuum":
        return Kind.MAINTENANCE, name
    if name in ("optimize", "incremental_vacuum", "delete_database"):
        return Kind.MAINTENANCE, ""
    return Kind.READ, ""


def _creates_temporary(words: list[str]) -> bool:
    if words[0] != "create" or len(words) < 2:
        return words[0] == "attach"
    rest = words[3:] if words[1] in ("unique", "virtual") else words[2:]
    name = rest[3:5] if rest[:3] == ["if", "not", "exists"] else rest[:2]
    return words[1] in ("temp", "temporary") or (name[1:] == ["."] and _unquote(name[0]) == "temp")


def _unquote(name: str) -> str:
    if name[:1] == "[":
        return name[1:-1]
    return name[1:-1].replace(name[0] * 2, name[0]) if name[:1] in tuple("'\"`") else name


def _find_parameters(tokens: list[str]) -> tuple[str | None, ...]:
    """Numbers the parameters as SQLite does."""
    names: list[str | None] = []
    seen = set()
    for token in tokens:
        if token == "?":
            names.append(None)
        elif token[0] == "?":
            number = int(token[1:])
            if not 1 <= number <= PARAMETERS_MAX:
                message = f"variable number must be between ?1 and ?{PARAMETERS_MAX}"
                raise make_error(sqlite3.SQLITE_ERROR, message)
            names += [None] * (number - len(names))
            names[number - 1] = names[number - 1] or token
        elif token[0] in ":@$#" and len(token) > 1 and token not in seen:
            seen.add(token)
            names.append(token)
    return tuple(names)
