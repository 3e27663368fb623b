"""The six services, with the reads between them and their workers' loop."""
