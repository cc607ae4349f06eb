"""The suite behind `make test-versions`. `table.py` explains how to add a row."""
