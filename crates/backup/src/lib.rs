//! Stores backups in a directory or in S3, and implements `cetera backup`.

#![forbid(unsafe_code)]
