"""Each package's deployment, and the programs that use it. They run as either release, so use only documented names."""
