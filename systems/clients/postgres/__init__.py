"""The protocol of PostgreSQL."""

IS_STANDBY = "SELECT pg_is_in_recovery()"
