"""One benchmark for each feature, with its own setup and targets."""
