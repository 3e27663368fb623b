"""Reports, searches and masks jobs for the command line, the console and Django's admin."""
