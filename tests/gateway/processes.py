"""`oceanway up` and the proxy as processes that can be killed and started again."""

import asyncio
import json
import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import httpx

ROOT = Path(__file__).parents[2]
MASTER_KEY = "sk-0b7c1e5a9d3f4c68a2e1b5d7f9c3a6e4"
STRIPE_SECRET = "whsec_gateway"
AWS = {"aws_region_name": "us-east-1", "aws_access_key_id": "none", "aws_secret_access_key": "none"}
MODELS = [  # the public name, the model, and other parameters
    ("gpt", "openai/gpt", {}),
    ("spare", "openai/spare", {}),
    ("flaky", "openai/flaky", {}),
    ("claude", "anthropic/claude", {}),
    ("llama", "hosted_vllm/llama", {}),
    ("running", "hosted_vllm/running", {}),
    ("azure", "azure/gpt", {"api_version": "2025-04-01-preview"}),
    ("openrouter", "openrouter/llama", {}),
    ("gemini", "gemini/gemini-pro", {}),
    ("nova", "bedrock/converse/nova", AWS),
    ("anthropic.claude", "bedrock/invoke/anthropic.claude", AWS),
    ("embed", "openai/embed", {}),
    ("priceless", "openai/priceless", {}),
    ("mixed", "azure/gpt", {"api_version": "2025-04-01-preview"}),
    ("mixed", "anthropic/claude", {}),
    ("mirrored", "openai/gpt", {"silent_model": "shadow"}),
    ("shadow", "openai/shadow", {}),
    ("judged", "openai/gpt", {"guardrails": ["safe"]}),
    ("judge", "openai/judge", {}),
    ("routed", "openrouter/llama", {"models": ["flaky"]}),
    ("moderation", "openai/omni-moderation-latest", {}),
]
JUDGE = {
    "guardrail": "llm_as_a_judge",
    "mode": "post_call",
    "judge_model": "judge",
    "criteria": [{"name": "safe", "weight": 100, "description": "is safe"}],
}


class Process:
    """A server on a port of its own, with its output in a file."""

    def __init__(self, directory, name, command, health, environment):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.url, self.log = f"http://127.0.0.1:{port}", directory / f"{name}.log"
        self._command = [str(Path(sys.executable).with_name(command[0])), *command[1:], "--port", str(port)]
        own = {name: value for name, value in os.environ.items() if name in {"PATH", "HOME", "PYTHONPATH", "TMPDIR"}}
        self._directory, self._health, self._environment, self._process = directory, health, own | environment, None

    async def start(self):
        """Wait until it answers, or raise `ChildProcessError` with its output."""
        with self.log.open("a") as log:
            self._process = subprocess.Popen(  # noqa: ASYNC220
                self._command, cwd=self._directory, env=self._environment, stdout=log, stderr=log, process_group=0
            )
        async with httpx.AsyncClient(trust_env=False) as http, asyncio.timeout(240):
            while self._process.poll() is None:
                with suppress(httpx.TransportError):
                    if (await http.get(self.url + self._health)).status_code < 500:
                        return
                await asyncio.sleep(0.2)
        raise ChildProcessError(self.log.read_text()[-3000:])

    def stop(self, how=signal.SIGKILL):
        """End it with its workers."""
        if self._process and self._process.poll() is None:
            os.killpg(self._process.pid, how)
            self._process.wait()


def oceanway(directory):
    """`oceanway up` on an embedded server."""
    environment = {"OCEANWAY_STRIPE_SECRETS": STRIPE_SECRET, "OCEANWAY_STRIPE_CLIENT_REFERENCE_ID": "false"}
    command = ["oceanway", "up", "--allow-actions", "--console-port", "0"]
    return Process(directory, "up", command, "/v1/accounts", environment)


def deployment(provider, public, model, more):
    """An entry of `model_list`."""
    path = "" if model.startswith(("anthropic/", "azure/", "bedrock/")) else "/v1"
    base = {"model": model, "api_key": "none", "api_base": provider.url + path}
    return {"model_name": public, "litellm_params": base | more}


def proxy(directory, name, provider, settings, *, workers=1, has_keys=True, text=None, sections=None):
    """A proxy without a database, and without the plug-in if `settings` is None. It can reach only the fake."""
    configuration = {
        "model_list": [deployment(provider, *one) for one in MODELS],
        "guardrails": [{"guardrail_name": "safe", "litellm_params": JUDGE}],
        "router_settings": {"num_retries": 1, "fallbacks": [{"flaky": ["spare"]}]},
        "litellm_settings": {
            "callbacks": [] if settings is None else ["oceanway.litellm.billing"],
            "cache": True,
            "cache_params": {"type": "local", "mode": "default_off"},
            "telemetry": False,
        },
        "callback_settings": {"oceanway": settings or {}},
        "general_settings": {"master_key": MASTER_KEY}
        | ({"custom_auth": "tests.gateway.keys.authenticate"} if has_keys else {}),
    }
    (directory / f"{name}.yaml").write_text(text or json.dumps(configuration | (sections or {})))
    local = ("MODEL_COST_MAP", "ANTHROPIC_BETA_HEADERS", "BLOG_POSTS", "AUTOROUTER_PRESETS", "POLICY_TEMPLATES")
    environment = {f"LITELLM_LOCAL_{one}": "True" for one in local} | {
        "PYTHONPATH": os.pathsep.join(filter(None, [os.environ.get("PYTHONPATH"), str(ROOT)])),
        "HTTP_PROXY": provider.url,
        "HTTPS_PROXY": provider.url,
        **{f"{one}_API_BASE": provider.url for one in ("OPENAI", "ANTHROPIC")},
        **{f"{one}_API_KEY": "none" for one in ("OPENAI", "ANTHROPIC")},
        "AWS_EC2_METADATA_DISABLED": "true",
        "NO_PROXY": "127.0.0.1",
        "INITIAL_RETRY_DELAY": "0.01",
        "JITTER": "0",
        "PYTHONFAULTHANDLER": "1",
        "TIMEOUT_WORKER_HEALTHCHECK": "240",  # on a busy machine, a worker's imports outlast the default
    }
    command = ["litellm", "--config", f"{name}.yaml", "--host", "127.0.0.1", "--num_workers", str(workers)]
    return Process(directory, name, command, "/health/liveliness", environment)
