"""The transport to customers' endpoints, which an ordinary event never meets."""
