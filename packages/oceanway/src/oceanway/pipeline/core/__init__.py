"""The core service: admits runs and records their reserved funds."""
