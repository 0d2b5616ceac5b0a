//! Tests the conversion.
