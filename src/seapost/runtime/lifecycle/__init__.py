"""Starts, reloads and ends a process: the user's code, the logs, the event loop, and whom the process acts as."""
