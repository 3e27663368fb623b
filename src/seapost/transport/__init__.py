"""HTTP and in-process transports, which send deliveries to a consumer and return one outcome for each."""
