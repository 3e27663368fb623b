"""A stateful model test of operator actions in combination; see design/verification.md.

`site` runs the product, `oracle` says what must be true, and `model` connects them. The actions are in `deliveries`,
`routes`, `restores`, `retention`, `streams` and `projections`, whose oracle is `fold`. To add a feature, write a method
with `@action` in one of these, or a subclass of `Model` that `machine.Operations` then lists.
"""
