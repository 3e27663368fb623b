"""In-process notifications of new entries in the commit-ordered result journal."""
