"""The rows of `benches/run pairs`."""
