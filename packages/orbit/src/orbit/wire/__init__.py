"""Wire formats: HTTP bodies, problem details, WebSocket frames and their generated schemas."""
