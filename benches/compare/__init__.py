"""Benchmarks that run the real binary. `benches/run` lists and starts them."""
