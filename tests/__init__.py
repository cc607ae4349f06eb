"""The Python tests. `scripts/python` puts the repository's root on the module path."""
