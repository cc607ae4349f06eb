"""Tests of the planner against an exact solver, at scale, and on live clusters."""
