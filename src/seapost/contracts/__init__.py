"""Document formats and validation: canonical JSON, digests, envelopes, delivery sets and receipts. No I/O."""
