"""Process supervision, fault injection and scratch servers, shared by the demos and benchmarks."""
