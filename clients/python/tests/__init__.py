"""Tests against real nodes. In clients/python, run `QUIRE_BIN=path python -m unittest`."""
