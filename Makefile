# Everything a contributor runs. `make help` lists the targets; each does its own set-up in .venv and
# needs nothing on the machine but Python >= 3.11 and make.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules

PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip --disable-pip-version-check --quiet --quiet

FLIGHTS ?= january
TRANSPORT ?= http
SEED ?= 1
# More workers than cores, because some tests wait for leases to expire.
WORKERS ?= $(shell cores=$$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN); echo $$((cores < 8 ? cores + 1 : 8)))
PYTEST_ARGS ?=
MUTANTS ?=
ROUNDS ?= 20
SEEDS ?= 200
FAULT ?=
OPERATIONS ?= 100000
TASKS ?= 800
RUNS ?= 2000
REBUILD ?=
KILLS ?= 200
FAULTS ?= 10000
EVENTS ?= 1000000

TESTED := $(shell find src tests examples benchmarks docs/spec -name '*.py' -o -name '*.sql' -o -name '*.toml' -o -name '*.json' 2>/dev/null)

# Database tests that another server cannot change: of files, of the demo, of servers that they start themselves.
ABOUT_NO_SERVER := archive/test_places.py archive/test_verify.py examples test_embedded.py test_system_user.py testing

# Each layer's main path; no fault injection, demos or documentation.
QUICK_TESTS := tests/compat/test_surface.py tests/contract/test_tidy.py \
	$(addprefix tests/unit/,contracts dispatcher inbox server transport) \
	$(addprefix tests/db/,delivery/test_claim.py delivery/test_acknowledge.py runtime test_projection_rebuild.py) \
	tests/conformance/test_sqlalchemy.py tests/oceanway/e2e/test_settlement_chain.py tests/orbit/e2e/test_conformance.py

# The tests create thousands of databases and processes. Keep the former in memory if there are 4 GB from which programs
# may run, and let the latter cache their bytecode and skip the search for pydantic plugins.
MEMORY = $(shell findmnt -bno AVAIL,OPTIONS /dev/shm 2>/dev/null | awk 'END {if ($$1 > 4e9 && $$2 !~ /noexec/) print "/dev/shm"}')
# The tests start thousands of short-lived backends, which spend much of their time in page faults without huge pages.
HUGE_PAGES := glibc.malloc.hugetlb=1:glibc.malloc.top_pad=4194304:glibc.malloc.mmap_threshold=33554432
TEST_ENV = GLIBC_TUNABLES=$(HUGE_PAGES) TMPDIR="$(or $(TMPDIR),$(MEMORY),/tmp)" PYTHONDONTWRITEBYTECODE= PYDANTIC_DISABLE_PLUGINS=__all__

LOWEST := build/lowest
# At least one real use of every library that users install.
LOWEST_TESTS := tests/durability tests/compat/test_dependencies.py tests/compat/test_stored_data.py tests/conformance/test_append.py \
	tests/conformance/test_django.py tests/conformance/test_sqlalchemy.py tests/db/archive/test_places.py \
	tests/db/test_sessions_and_pools.py tests/db/test_alembic.py tests/e2e/test_django_app.py \
	tests/db/inbox/test_quick_replies.py tests/db/test_spans.py tests/nats/test_command.py \
	tests/db/runtime tests/db/testing tests/orbit/contract/test_event_socket.py \
	tests/orbit/e2e/test_conformance.py tests/orbit/e2e/test_http_problems.py \
	$(addprefix tests/unit/,cli console contracts server telemetry transport)
USER_EXTRAS := alembic all asyncpg django sqlalchemy testing
PLATFORMS := {x86_64,aarch64}-{manylinux_2_28,apple-darwin}

UV := build/uv/bin/uv
UV_COMPILE = $(UV) pip compile --quiet --universal --python-version 3.11 \
	--no-emit-index-url --generate-hashes --no-header

.PHONY: $(shell sed -n 's/^\([a-z-]*\):.*/\1/p' $(firstword $(MAKEFILE_LIST)))  # no target here is a file but those with a path

help: ## Show this list
	@awk 'BEGIN {FS = ":.*## "} /^[a-z-]+:.*## / {printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# Set-up ---------------------------------------------------------------------------------------------

$(BIN)/python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11) and "Seapost needs Python 3.11 or newer; set PYTHON=python3.x")'
	@$(PYTHON) -m venv $(VENV)

# `make demo` needs only the runtime lock; the development lock holds the same pins and more.
$(VENV)/.runtime: requirements/runtime.txt requirements/demo.txt pyproject.toml | $(BIN)/python
	@echo "setting up $(VENV) (runtime)"
	@$(PIP) install --require-hashes --no-deps --only-binary :all: -r requirements/runtime.txt
	@$(PIP) install --require-hashes --no-deps --no-build-isolation -r requirements/demo.txt
	@$(PIP) install --no-deps --no-build-isolation --editable .
	@touch $@

$(VENV)/.dev: requirements/dev.txt $(VENV)/.runtime
	@echo "setting up $(VENV) (development)"
	@$(PIP) install --require-hashes --no-deps --only-binary :all: -r requirements/dev.txt
	@touch $@

$(LOWEST)/.installed: requirements/lowest.txt pyproject.toml | $(BIN)/python
	@$(BIN)/python -c 'import sys; sys.exit(sys.version_info >= (3, 13) and "The lowest versions have wheels for Python 3.11 and 3.12 only")'
	@echo "setting up $(LOWEST)"
	@$(BIN)/python -m venv --clear $(LOWEST)
	@$(LOWEST)/bin/pip -qq install --no-compile --require-hashes --no-deps --only-binary :all: -r requirements/lowest.txt
	@$(LOWEST)/bin/pip -qq install --no-deps --no-build-isolation --editable .
	@touch $@

$(UV):
	@$(PYTHON) -m venv build/uv
	@build/uv/bin/pip -qq install uv

venv: $(VENV)/.dev ## Create or refresh .venv for tests, checks and docs

runtime: $(VENV)/.runtime

# Work -----------------------------------------------------------------------------------------------

demo: runtime ## Deliver a month of flight data to two consumers while killing processes (FLIGHTS=all, SEED=n, TRANSPORT=nats)
	@TRANSPORT=$(TRANSPORT) FLIGHTS=$(FLIGHTS) SEED=$(SEED) $(BIN)/python -m examples.flights

archive-drill: runtime ## Run the demo, archive it, restore it on a second server and compare (FLIGHTS=n, SEED=n)
	@DRILL=1 FLIGHTS=$(FLIGHTS) SEED=$(SEED) $(BIN)/python -m examples.flights

orbit-demo: runtime ## Deliver task results to three subscribers while killing processes (TASKS=n, SEED=n)
	@$(BIN)/python -c 'from orbit.cli.main import main; main()' demo --flights $(TASKS) --seed $(SEED)

oceanway-demo: runtime ## Meter and bill a day's runs while killing processes, then audit (RUNS=n, SEED=n, REBUILD=1)
	@$(BIN)/python -c 'from oceanway.cli.main import main; main()' demo --runs $(RUNS) --seed $(SEED) $(if $(REBUILD),--rebuild)

bench-oceanway: venv ## Benchmark OceanWay (RUNS=n)
	@$(BIN)/python -c 'from oceanway.cli.main import main; main()' bench --runs $(RUNS)

orbit-crash: venv ## Crash PostgreSQL while workers confirm results, with and without fenced commit (ROUNDS=n)
	@ORBIT_CRASH_ROUNDS=$(or $(ROUNDS),200) $(BIN)/python -m pytest -n 0 $(PYTEST_ARGS) tests/orbit/fault/test_fence_crash.py

# The = matters: pytest takes a file that stands alone and exists for the only one to test.
test: venv ## Run the tests on an embedded PostgreSQL (WORKERS=n, PYTEST_ARGS=...)
	@mkdir -p build
	@$(TEST_ENV) $(BIN)/python -m pytest -n $(WORKERS) --trace-json=build/trace.json \
		--ignore=tests/browser --ignore=tests/prometheus $(PYTEST_ARGS)

test-browser: venv ## Test the console in Chromium (Debian: apt-get install chromium)
	@$(TEST_ENV) $(BIN)/python -m pytest $(PYTEST_ARGS) tests/browser

test-monitoring: venv ## Test the alert rules and the dashboard (Debian: apt-get install prometheus)
	@$(TEST_ENV) $(BIN)/python -m pytest $(PYTEST_ARGS) tests/prometheus

test-quick: venv ## Run the main paths of all three packages, in about a minute
	@$(TEST_ENV) $(BIN)/python -m pytest -n $(WORKERS) $(PYTEST_ARGS) $(QUICK_TESTS)

test-lowest: $(LOWEST)/.installed ## Run a selection of the tests with the declared minimum of every dependency
	@$(LOWEST)/bin/python -m pytest -n $(WORKERS) $(PYTEST_ARGS) $(LOWEST_TESTS)

test-install: venv ## Install from a wheel and a git URL, then run the first tutorial and `seapost demo` there
	@.ci/install

test-pg: venv ## Run the database tests on the server named by SEAPOST_TEST_DSN
	@test -n "$${SEAPOST_TEST_DSN:-}" || { echo "set SEAPOST_TEST_DSN=postgresql://user@host:5432/postgres" >&2; exit 2; }
	@$(BIN)/python -m pytest -n $(WORKERS) $(PYTEST_ARGS) $(addprefix --ignore=tests/db/,$(ABOUT_NO_SERVER)) \
		tests/db tests/race tests/oceanway/db tests/oceanway/race tests/orbit/db tests/orbit/race

test-pgbouncer: venv ## Run append, inbox and dispatcher through PgBouncer (Debian: apt-get install pgbouncer)
	@PATH="$$PATH:/usr/sbin" command -v pgbouncer >/dev/null || { echo "pgbouncer is not installed" >&2; exit 2; }
	@SEAPOST_TEST_PGBOUNCER=1 $(BIN)/python -m pytest -n $(WORKERS) $(PYTEST_ARGS) \
		-k "plain or prepared" tests/conformance tests/pgbouncer

check: venv ## Lint, format, types, import layers, sizes and SQL syntax
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(BIN)/basedpyright
	@$(BIN)/lint-imports
	@$(BIN)/python -m pytest -p no:cacheprovider -q tests/contract/test_tidy.py tests/contract/test_sql_parses.py

# A result is the last word only as long as nothing that it tested has changed since.
build/trace.json: $(TESTED) | venv
	@$(MAKE) --no-print-directory test

trace: build/trace.json ## Write build/trace.md from a full test run; fail if a claimed requirement has no passing test
	@$(BIN)/python -m tests.kit.trace build/trace.json

model: venv ## Model-check the delivery protocol and its mutants
	@$(BIN)/python -m tests.model

fencing: venv ## Check that every operation and driver rejects stale fencing tokens (OPERATIONS=100000)
	@OPERATIONS=$(OPERATIONS) $(BIN)/python -m tests.fencing

fencing-rivals: venv rivals ## Compare how Seapost and other queues handle a stale acknowledgement
	@$(BIN)/python -m benchmarks.fencing

operations: venv ## Check random sequences of operator actions against a model (SEED=n SEEDS=n)
	@$(TEST_ENV) $(BIN)/python -m tests.operations --seed $(SEED) --seeds $(SEEDS) --jobs $(WORKERS)

faults: venv $(if $(FAULT),,operations) ## Run `operations` and the fault-injection matrix; over 30 min (SEED=n ROUNDS=n FAULT=name)
	@$(BIN)/python -m tests.fault.matrix --seed $(SEED) --rounds $(ROUNDS) $(addprefix --fault ,$(FAULT))

proof-faults: venv ## Check that projection verification detects corrupted rows; 5 min (FAULTS=n, SEED=n)
	@FAULTS=$(FAULTS) SEAPOST_SEED=$(SEED) $(BIN)/python -m tests.proof

orbit-kills: venv ## SIGKILL Orbit's inbox example 200 times on SQLite and PostgreSQL; 2 to 3 min (KILLS=n, SEED=n)
	@$(BIN)/python -m tests.orbit.fault.kills --kills $(KILLS) --seed $(SEED)

bootstrap-trial: venv ## Backfill a damaged legacy outbox while killing the process (ROWS=300000, SEED=n, KILLS=n)
	@ROWS=$(or $(ROWS),300000) $(if $(filter command line environment,$(origin SEED)),SEAPOST_SEED=$(SEED)) \
		$(BIN)/python -m tests.bootstrap

mutants: venv ## Inject known protocol bugs; fail unless the named test detects each (MUTANTS=a,b)
	@$(BIN)/python -m tests.mutants --jobs $(WORKERS) --only "$(MUTANTS)"

build/.rivals: requirements/bench.txt benchmarks/systems/node/package.json benchmarks/systems/install
	@echo "installing the comparison systems"
	@benchmarks/systems/install
	@touch $@

rivals: build/.rivals

bench: venv rivals ## Benchmark Seapost and other PostgreSQL queues; about 20 min (SECTIONS="writes large", BENCH_DSN=...)
	@$(BIN)/python -m benchmarks $(SECTIONS)

bench-quick: venv rivals ## Run shorter, less precise benchmarks
	@$(BIN)/python -m benchmarks --quick

bench-handlers: venv rivals ## Benchmark realistic handlers against PgQueuer (WORKLOADS="insert no-op")
	@$(BIN)/python -m $(if $(WORKLOADS),benchmarks.pair --scale 1 $(WORKLOADS),benchmarks writes transports waits)

bench-orbit: venv rivals ## Benchmark Orbit into build/bench/orbit.md; about 9 min (BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.orbit

bench-proof: venv ## Benchmark projection verification on a million events; 3 min (EVENTS=n, BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.completeness --events $(EVENTS)

bench-ordering: venv ## Compare ordered with unordered delivery; fail below 0.7 times the rate (BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.ordering

bench-cutover: venv ## Benchmark 100 projection cutovers under read load; 2 min (BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.cutover

bench-rebuild: venv rivals ## Benchmark projection rebuilds against the eventsourcing package (BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.rebuild

bench-retention: venv ## Measure append latency while a partition is purged; 5 min (EVENTS=n, BENCH_DSN=...)
	@$(BIN)/python -m benchmarks.retention --rows $(EVENTS)

bench-publish: venv ## Generate the benchmark pages, chart and README table from the last full run
	@$(BIN)/python -m benchmarks.publish

bench-counters: venv ## Compare per-delivery WAL and round trips with benchmarks/baseline.json; fail if 10 % worse
	@$(BIN)/python -m benchmarks.gate

bench-baseline: venv ## Record the current counters as the baseline
	@$(BIN)/python -m benchmarks.gate --write

test-size: venv ## Check query plans with a backlog of a million deliveries
	@SEAPOST_PLAN_ROWS=1000000 $(BIN)/python -m pytest -n 0 tests/db/test_plans_at_size.py

orbit-stress: venv ## Stress one Orbit namespace, then check its invariants (SECONDS=n)
	@ORBIT_STRESS_SECONDS=$(or $(SECONDS),60) $(BIN)/python -m pytest -n 0 tests/orbit/race/test_subscription_stress.py

docs: venv ## Build the manual into build/site; fail on warnings
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict

orbit-docs: venv ## Generate Orbit's OpenAPI, AsyncAPI, JSON Schema and reference pages
	@$(BIN)/python -m orbit.server.http.publish docs
	@$(BIN)/python -m orbit.wire.publish docs

contracts: venv ## Verify the goldens, compile the exported TypeScript, reproduce the digests in Node
	@bash .ci/contracts

manifest: venv ## Generate each sql/manifest.json, the expected schemas for `doctor`
	@$(BIN)/python -m tests.kit.manifest

lock: $(UV) ## Regenerate the pinned, hashed requirement files (UPGRADE=--upgrade)
	@$(UV_COMPILE) $(UPGRADE) --extra dev --group build pyproject.toml requirements/platforms.in -o requirements/dev.txt
	@$(UV_COMPILE) $(UPGRADE) --extra all --group build \
		--constraint requirements/dev.txt pyproject.toml requirements/platforms.in -o requirements/runtime.txt
	@$(UV_COMPILE) $(UPGRADE) --no-deps requirements/demo.in -o requirements/demo.txt
	@$(UV_COMPILE) $(UPGRADE) requirements/bench.in -o requirements/bench.txt
	@$(UV_COMPILE) $(UPGRADE) --resolution lowest-direct $(addprefix --extra ,$(USER_EXTRAS)) --group build --group lowest \
		pyproject.toml -o requirements/lowest.txt
	@for platform in $(PLATFORMS); do for python in 3.11 3.12 3.13; do for lock in runtime dev; do \
		$(UV) pip install --quiet --dry-run --target build/wheels --python-platform $$platform --python-version $$python \
			--require-hashes --no-deps --only-binary :all: -r requirements/$$lock.txt || \
			{ echo "requirements/$$lock.txt lacks a wheel for Python $$python on $$platform" >&2; exit 1; }; \
	done; done; done

clean: ## Remove all generated files
	@rm -rf $(VENV) build dist .basedpyright .pytest_cache .ruff_cache .hypothesis .import_linter_cache
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +
