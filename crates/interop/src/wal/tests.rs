//! Tests the log reader.
