"""What the benchmarks share: brokers, clients, measurements and statistics."""
