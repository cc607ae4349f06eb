//! Several clusters, and their history.
