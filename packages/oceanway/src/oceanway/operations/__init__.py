"""`versions`, which operators name on the command line. The service is `oceanway.pipeline.operations`."""
