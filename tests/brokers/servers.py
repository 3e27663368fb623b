"""Private RabbitMQ and Redis servers and librdkafka's mock cluster, on loopback."""

import json
import os
import shutil
import signal
import socket
import subprocess
from contextlib import contextmanager

import pytest

from seapost.harness.scratch import free_ports
from tests.kit.eventually import eventually
from tests.kit.tls import self_signed

BYTES_MAX = 100_000
"""The largest message of every broker under test."""


@contextmanager
def rabbitmq(folder):
    """Yield the plain port, the TLS port and its certificate. The user is `ada:hunter2`."""
    # Debian's command on the PATH is a wrapper that runs the machine's own node as another user.
    program = shutil.which("rabbitmq-server", path=f"/usr/lib/rabbitmq/bin{os.pathsep}{os.environ['PATH']}")
    if program is None or shutil.which("epmd") is None:
        pytest.skip("rabbitmq-server is not installed (Debian: apt-get install rabbitmq-server)")
    port, tls_port, node_port, epmd_port = free_ports(4)
    pem = self_signed(folder, "127.0.0.1")
    (folder / "plugins").write_text("[].\n")
    (folder / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = 127.0.0.1:{port}\nlisteners.ssl.1 = 127.0.0.1:{tls_port}\n"
        f"ssl_options.certfile = {pem}\nssl_options.keyfile = {pem}\nssl_options.verify = verify_none\n"
        f"default_user = ada\ndefault_pass = hunter2\nmax_message_size = {BYTES_MAX}\ndisk_free_limit.absolute = 1MB\n"
    )
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": folder,
        "LANG": "C.UTF-8",
        "ERL_EPMD_PORT": epmd_port,
        "ERL_EPMD_ADDRESS": "127.0.0.1",
        "RABBITMQ_NODENAME": f"seapost{port}@localhost",
        "RABBITMQ_DIST_PORT": node_port,
        "RABBITMQ_CONF_ENV_FILE": folder / "absent",
        "RABBITMQ_ADVANCED_CONFIG_FILE": folder / "absent.config",
        "RABBITMQ_CONFIG_FILE": folder / "rabbitmq.conf",
        "RABBITMQ_CONFIG_FILES": folder / "absent",
        "RABBITMQ_ENABLED_PLUGINS_FILE": folder / "plugins",
        "RABBITMQ_MNESIA_BASE": folder / "data",
        "RABBITMQ_LOG_BASE": folder,
        "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 -kernel inet_dist_use_interface {127,0,0,1}",
    }
    environment = {name: str(value) for name, value in environment.items()}
    (folder / "environment.json").write_text(json.dumps(environment))
    with _running(["epmd"], folder, environment, epmd_port), _running([program], folder, environment, tls_port):
        eventually(lambda: _is_listening(port))
        yield port, tls_port, pem


def redis(folder, port):
    """A server to use in `with`. The password is `hunter2`."""
    if shutil.which("redis-server") is None:
        pytest.skip("redis-server is not installed (Debian: apt-get install redis-server)")
    options = ["--bind", "127.0.0.1", "--port", str(port), "--save", "", "--requirepass", "hunter2"]
    return _running(["redis-server", *options], folder, None, port)


def rabbitmqctl(folder, *arguments):
    """Control the node that runs in this folder."""
    environment = json.loads((folder / "environment.json").read_text())
    program = shutil.which("rabbitmqctl", path=f"/usr/lib/rabbitmq/bin{os.pathsep}{os.environ['PATH']}")
    subprocess.run([program, *arguments], env=environment, check=True, capture_output=True, timeout=120)


@contextmanager
def _running(command, folder, environment, port):
    with (folder / "output").open("ab") as log:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log, process_group=0)
    try:
        eventually(lambda: process.poll() is not None or _is_listening(port), deadline_seconds=90)
        assert process.poll() is None, (folder / "output").read_text()
        yield
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def _is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class MockKafka:
    """Three brokers inside a client. They create a topic when that client asks for it, and take no admin requests."""

    def __init__(self):
        kafka = pytest.importorskip("confluent_kafka", reason="the kafka extra is not installed")
        self._owner = kafka.Producer({"test.mock.num.brokers": 3, "log_level": 0})
        self.port = next(iter(self._owner.list_topics(timeout=20).brokers.values())).port

    def create(self, topic):
        """Create a topic with four partitions."""
        assert self._owner.list_topics(topic, timeout=20).topics[topic].partitions

    def stop(self):
        """Lose everything."""
        self._owner = None


def consumer_that_finds_times():
    """A consumer class that looks up times by reading the partition, since the mock finds none."""
    kafka = pytest.importorskip("confluent_kafka")

    class Consumer(kafka.Consumer):
        def offsets_for_times(self, partitions, timeout):
            return [kafka.TopicPartition(one.topic, one.partition, self._first(one, timeout)) for one in partitions]

        def _first(self, asked, timeout):
            _, count = self.get_watermark_offsets(asked, timeout=timeout)
            self.assign([kafka.TopicPartition(asked.topic, asked.partition, 0)])
            records = self.consume(count, timeout) if count else []
            self.unassign()
            return next((one.offset() for one in records if one.timestamp()[1] >= asked.offset), kafka.OFFSET_END)

    return Consumer
