"""Read requests between services, authenticated by a token bound to the request's arguments."""
