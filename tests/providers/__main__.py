"""Runs the checks, and exits with 1 if one finds a wrong amount."""

import os
import sys

os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"  # before the import, which otherwise downloads the prices

from tests.providers import agent_task, calculator, exactly_once, frameworks, recipes, sdks

faults = [fault for one in (sdks, frameworks, exactly_once, recipes, agent_task, calculator) for fault in one.check()]
sys.stdout.writelines(f"WRONG {fault}\n" for fault in faults)
sys.exit(bool(faults))
