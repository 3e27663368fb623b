"""`python -m examples.shop.migrations`: upgrades the database that `DATABASE_URL` names."""

import os

from examples.shop.migrations import upgrade

if __name__ == "__main__":
    upgrade(os.environ["DATABASE_URL"])
