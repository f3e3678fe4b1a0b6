"""Back end for Django: `"ENGINE": "quire.django"`. It is Django's SQLite back end on this client.

Invariant: the vendor stays "sqlite". Django and its applications choose their SQL by this name.
"""

from .transaction import retrying

__all__ = ["retrying"]
