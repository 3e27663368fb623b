"""`orbit demo`: flight data as tasks, three subscribers, fault injection and a final audit."""
