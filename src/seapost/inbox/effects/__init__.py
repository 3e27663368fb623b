"""Runs effects, tasks and `prepare` functions outside the transaction that writes their receipts.

A `prepare` function does a handler's slow work before its transaction begins. Start with `runner`.
"""
