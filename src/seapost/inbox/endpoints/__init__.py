"""Declares and runs an application's functions that find webhook endpoints."""
