"""Runs effects, tasks and `prepare` functions outside the transaction that writes their receipts."""
