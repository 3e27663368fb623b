"""Parts of the Django adapter."""
