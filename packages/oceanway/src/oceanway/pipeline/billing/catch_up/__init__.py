"""The consumer and worker that apply newer settlement inputs to a reservation."""
