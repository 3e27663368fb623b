"""Authorization: credentials, their actions and queue scope, checked inside every transaction."""
