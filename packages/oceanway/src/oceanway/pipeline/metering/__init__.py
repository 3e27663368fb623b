"""The metering service: computes settlement inputs from each attempt's usage and cost."""
