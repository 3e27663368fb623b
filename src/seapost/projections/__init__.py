"""Versioned read models that apply each event once, in revision order per aggregate."""
