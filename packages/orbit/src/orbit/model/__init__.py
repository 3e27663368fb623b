"""Error codes, states, limits and lossless JSON handling. Depends only on the standard library."""
