"""Tests against real nodes, which they start. In clients/python, run `QUIRE_BIN=path python -m unittest`.

The package need not be installed. A test that lacks a package of tests/requirements.txt is skipped.
QUIRE_TEST_INSERTS sets the number of inserts in the test that kills the leader every 3 s.
"""
