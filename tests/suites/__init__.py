"""The runner behind tests/all. catalog.py lists the suites."""
