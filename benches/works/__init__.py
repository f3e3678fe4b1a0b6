"""The works of interfaces.py. Each interface has a module with a list `WORKS`, and these serve all:

    trial       what a work is, and what it is given
    databases   what differs between the three stores
    samples     the tables and their rows
    report      the table of results, and the limits that it misses
    workers     the rows of Go, JavaScript and Rust, whose programs time themselves
"""

import sys
from pathlib import Path

# The client is that of this checkout, and need not be installed.
sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "clients/python"))
