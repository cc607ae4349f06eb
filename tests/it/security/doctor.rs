//! `logbus doctor` on misconfigured clusters. Each test introduces a problem, checks that doctor reports it with a fix,
//! applies the fix, and checks that the problem is gone.

mod clients;
mod nodes;
