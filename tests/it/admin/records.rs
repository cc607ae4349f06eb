//! The console's record browser.
