"""The soak test: one worker process handles lone events, and its resources must level off."""
