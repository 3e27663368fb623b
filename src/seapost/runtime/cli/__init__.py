"""What the three command-line programs share: options, output, error reports and exit codes."""
