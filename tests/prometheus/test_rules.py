"""Every shipped alert fires on its incident and stays silent on a similar healthy history."""

import json
import shutil
import subprocess

import pytest
import yaml

from tests.kit.documents import ROOT

pytestmark = [
    pytest.mark.skipif(shutil.which("promtool") is None, reason="promtool is not installed"),
    pytest.mark.req("MET-01", "MET-05", "AMB-44", "AMB-51", "orbit:P6-06"),
]

CASES = yaml.safe_load((ROOT / "tests/prometheus/alert_cases.yml").read_text())


def promtool_case(alert, case, history, count):
    """A test that `count` instances of the alert are firing at the end of the history."""
    series = case.get("given", {}) | history
    query = f'count(ALERTS{{alertname="{alert}", alertstate="firing"}}) or vector(0)'
    return {
        "name": f"{alert}: {history}",
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {"expr": query, "eval_time": case.get("at", "30m"), "exp_samples": [{"labels": "{}", "value": count}]}
        ],
    }


@pytest.mark.parametrize("rules", sorted(ROOT.glob("docs/*/alerts.yml")), ids=lambda path: path.parent.name)
def test_alerts_fire_and_stay_silent(rules, tmp_path):
    """A rule without both kinds of case fails the test."""
    [group] = yaml.safe_load(rules.read_text())["groups"]
    cases = CASES[group["name"]]
    assert [rule["alert"] for rule in group["rules"]] == list(cases)
    for rule, (alert, case) in zip(group["rules"], cases.items(), strict=True):
        tests = []
        for kind, count in (("firing", 1), ("silent", 0)):
            assert case[kind], alert
            tests += [promtool_case(alert, case, {case["series"]: values}, count) for values in case[kind]]
        (tmp_path / alert).write_text(json.dumps({"groups": [group | {"rules": [rule]}]}))
        (tmp_path / f"{alert}.yml").write_text(json.dumps({"rule_files": [alert], "tests": tests}))
    for arguments in (("check", "rules", rules), ("test", "rules", *tmp_path.glob("*.yml"))):
        done = subprocess.run([shutil.which("promtool"), *arguments], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
