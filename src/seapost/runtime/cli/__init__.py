"""Options, output, error reports and exit codes shared by the three command-line programs."""
