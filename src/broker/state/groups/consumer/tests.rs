//! Tests of consumer groups: single rules in `specs`, and random histories in `model`.

pub(super) mod harness;
mod model;
mod specs;
