"""Support code for scripts/tests/runbooks."""
