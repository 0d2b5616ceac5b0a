//! Tests `etcdutl`.

mod command_line;
mod round_trip;
