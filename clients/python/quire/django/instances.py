"""Sets model instances back before a transaction runs again.

A rollback leaves an inserted instance with its primary key. Another row may get that key next, and
a second `save` would then overwrite that row.
"""

from dataclasses import dataclass
from typing import Any


@dataclass
class _Earlier:
    """What an instance was before the run changed it."""

    instance: Any
    attributes: dict[str, Any]
    related: dict[str, Any]
    is_new: bool
    database: str | None


class Instances:
    """The instances that one run has received as arguments, or has inserted."""

    def __init__(self) -> None:
        # An instance without a primary key has no hash.
        self._by_id: dict[int, _Earlier] = {}

    def remember(self, instance: Any) -> None:
        if id(instance) in self._by_id:
            return
        state = instance._state
        self._by_id[id(instance)] = _Earlier(
            instance, dict(vars(instance)), dict(state.fields_cache), state.adding, state.db
        )

    def set_back(self) -> None:
        for earlier in self._by_id.values():
            attributes = vars(earlier.instance)
            attributes.clear()
            attributes.update(earlier.attributes)

            state = earlier.instance._state
            state.fields_cache = earlier.related
            state.adding = earlier.is_new
            state.db = earlier.database

        for earlier in self._by_id.values():
            _forget_keys_of_unsaved(earlier.instance)
        self._by_id.clear()


def _forget_keys_of_unsaved(instance: Any) -> None:
    """`save` has copied the key of a parent that now has none. The next `save` copies it again."""
    for field in instance._meta.concrete_fields:
        parent = field.get_cached_value(instance, None) if field.is_relation else None
        if parent is not None and parent.pk is None:
            # An assignment would also drop the parent from the cache.
            vars(instance)[field.attname] = None
