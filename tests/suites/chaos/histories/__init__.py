"""An operator's history: seeded steps on real nodes, checked against what clients were acknowledged."""
