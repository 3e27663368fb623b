"""Runs the checks, and exits with 1 if one finds a wrong amount."""

import os
import sys

os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"  # before the import, which otherwise downloads the prices

from tests.providers import agent_task, calculator, frameworks, recipes, sdks

faults = [*sdks.check(), *frameworks.check(), *recipes.check(), *agent_task.check(), *calculator.check()]
sys.stdout.writelines(f"WRONG {fault}\n" for fault in faults)
sys.exit(bool(faults))
