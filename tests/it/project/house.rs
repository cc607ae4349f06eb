//! Architecture rules that the compiler cannot check. Dependencies between crates are in their manifests. Inline unit
//! tests are exempt.

mod commands;
mod layers;
mod portability;
mod purity;
mod removal;
mod source;
mod warnings;
