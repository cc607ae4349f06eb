//! Health checks, exports, reports and connection options.
