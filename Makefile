# The commands for contributors; `make help` lists them. Each sets up what it needs in .venv, and needs only
# Python >= 3.14 and make. The individual checks, benchmarks and generators are in tasks.mk.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules

# The first of these that can install the locks. If none can, python3, whose check then says what to do.
PYTHONS := python3 python3.15 python3.14
PYTHON ?= $(shell for one in $(PYTHONS); do $(call check_python,$$one) 2>/dev/null && echo $$one && exit; done; echo python3)
VENV := .venv
BIN := $(VENV)/bin
PIP := $(BIN)/python -m pip --disable-pip-version-check --quiet --quiet
PROJECTS := . packages/orbit packages/oceanway
PROJECT_FILES := $(wildcard $(addsuffix /pyproject.toml,$(PROJECTS)))
DISTRIBUTIONS := seapost seapost-orbit seapost-oceanway
EDITABLE := $(addprefix --editable ,$(PROJECTS))

WHAT ?=
FLIGHTS ?= january
TRANSPORT ?= http
TASKS ?= 800
RUNS ?= 2000
REBUILD ?=
SEED ?= 1
# More workers than cores, because some tests wait for leases to expire.
WORKERS ?= $(shell cores=$$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN); echo $$((cores < 8 ? cores + 1 : 8)))
PYTEST_ARGS ?=
BASE ?= main

# The tests create thousands of databases and processes. Keep the former in memory if there are 4 GB from which programs
# may run, and let the latter cache their bytecode and skip the search for pydantic plugins.
MEMORY = $(shell findmnt -bno AVAIL,OPTIONS /dev/shm 2>/dev/null | awk 'END {if ($$1 > 4e9 && $$2 !~ /noexec/) print "/dev/shm"}')
# The tests start thousands of short-lived backends, which spend much of their time in page faults without huge pages.
HUGE_PAGES := glibc.malloc.hugetlb=1:glibc.malloc.top_pad=4194304:glibc.malloc.mmap_threshold=33554432
TEST_ENV = GLIBC_TUNABLES=$(HUGE_PAGES) TMPDIR="$(or $(TMPDIR),$(MEMORY),/tmp)" PYTHONDONTWRITEBYTECODE= PYDANTIC_DISABLE_PLUGINS=__all__
PYTEST = $(TEST_ENV) $(BIN)/python -m pytest -n $(WORKERS)

.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.*/\1/p' Makefile tasks.mk)

# $(call list,FILE,TAG): the targets whose description follows `##TAG`, each under the name that WHAT takes.
list = awk 'BEGIN {FS = ":.*$(HASH)$(HASH)$(2) "} /^[a-z0-9-]+:.*$(HASH)$(HASH)$(2) / \
	{if ("$(2)") sub(/^(test|bench)-/, "", $$1); printf "  %-18s %s\n", $$1, $$2}' $(1)
HASH := \#

# $(call choose,TAG): the target of tasks.mk that WHAT names.
choose = $(shell sed -nE 's/^((test-|bench-)?$(WHAT)):.*$(HASH)$(HASH)$(1) .*/\1/p' tasks.mk)
refuse = @echo "make $@: WHAT must be one of these" >&2; $(call list,tasks.mk,$@) >&2; exit 2

help: ## Show this list
	@$(call list,Makefile,)

venv: $(VENV)/.dev ## Create or refresh .venv for tests, checks and docs

demo: $(addsuffix -demo,$(or $(WHAT),seapost)) ## Deliver real data while killing processes (WHAT=orbit|oceanway, FLIGHTS=all, SEED=n, TRANSPORT=nats|stream)

# The = matters: pytest takes a file that stands alone and exists for the only one to test.
test: venv ## Run the unit tests, and each feature's main path on an embedded PostgreSQL (WORKERS=n, PYTEST_ARGS=...)
	@$(PYTEST) --suite=fast --trace-json=build/trace-fast.json $(PYTEST_ARGS)

# Exit code 5 means that no test was selected.
test-changed: venv ## Run all tests of the packages and directories that differ from BASE=main, committed or not
	@paths=$$($(BIN)/python -m tests.kit.affected $(BASE)); echo "affected: $${paths:-nothing}"; [[ $$paths ]] || exit 0; \
		$(PYTEST) -m 'not alone' --sample=behaviours $(PYTEST_ARGS) $$paths || (($$? == 5)); \
		$(PYTEST) -n 0 -m alone --sample=behaviours $(PYTEST_ARGS) $$paths || (($$? == 5))

test-slow: venv ## Run the variations of each feature, with crashes and the getting-started pages
	@$(PYTEST) --suite=slow --trace-json=build/trace-slow.json $(PYTEST_ARGS)

test-alone: venv ## Run the tests that need real time, one after another
	@$(PYTEST) -n 0 --suite=alone --trace-json=build/trace-alone.json $(PYTEST_ARGS)

check: venv ## Lint, format, types, import layers, sizes and SQL syntax
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(BIN)/basedpyright
	@$(BIN)/lint-imports
	@$(BIN)/python -m pytest -p no:cacheprovider -q --suite=lint

docs: venv ## Build the manual into build/site; fail on warnings
	@NO_MKDOCS_2_WARNING=1 $(BIN)/mkdocs build --strict

verify: $(call choose,verify) ## Run one longer check, such as WHAT=faults; without WHAT, list them
	$(if $^,@:,$(refuse))

bench: $(if $(WHAT),$(call choose,bench),bench-all) ## Benchmark against other queues, about 50 min; WHAT=list shows the other benchmarks
	$(if $^,@:,$(if $(filter list,$(WHAT)),@$(call list,tasks.mk,bench),$(refuse)))

generate: manifest orbit-docs docs ## Regenerate the schema manifests and reference pages

UV := build/uv/bin/uv
UV_COMPILE = $(UV) pip compile --quiet --universal --python-version 3.14 \
	--no-emit-index-url --generate-hashes --no-header
# $(call compile,EXTRAS,OCEANWAY_EXTRAS): lock the dependencies of the three projects, with these extras of Seapost and
# OceanWay. The projects are named by their paths, so that uv looks for none of them on an index.
compile = printf '%s\n' '.[$(1)]' ./packages/orbit './packages/oceanway[$(2)]' | $(UV_COMPILE) - --group build \
	$(addprefix --no-emit-package ,$(DISTRIBUTIONS))
USER_EXTRAS := alembic,all,asyncpg,celery,django,kafka,rabbitmq,sqlalchemy,testing
GATEWAY_EXTRAS := litellm,server,stripe
NEWEST_COMPILE = $(call compile,$(USER_EXTRAS),xlsx) --group newest requirements/platforms.in
# For Python 3.15, `lock` checks glibc 2.39 instead; see check_python.
PLATFORMS := {x86_64,aarch64}-{manylinux_2_28,apple-darwin}

lock: $(UV) ## Regenerate the pinned, hashed requirement files (UPGRADE=--upgrade)
	@$(call compile,dev,xlsx) $(UPGRADE) requirements/platforms.in -o requirements/dev.txt
	@$(call compile,all,xlsx) $(UPGRADE) --constraint requirements/dev.txt requirements/platforms.in -o requirements/runtime.txt
	@$(UV_COMPILE) $(UPGRADE) --no-deps requirements/demo.in -o requirements/demo.txt
	@for lock in bench bench-arq; do $(UV_COMPILE) $(UPGRADE) requirements/$$lock.in -o requirements/$$lock.txt; done
	@for lock in celery django; do $(UV_COMPILE) $(UPGRADE) --no-deps requirements/$$lock.in -o requirements/$$lock.txt; done
	@$(UV_COMPILE) $(UPGRADE) requirements/twine.in -o requirements/twine.txt
	@$(call compile,remote,) $(UPGRADE) requirements/providers.in -o requirements/providers.txt
	@$(call compile,embedded,$(GATEWAY_EXTRAS)) $(UPGRADE) requirements/gateway.in -o requirements/gateway.txt
	@$(call compile,$(USER_EXTRAS),xlsx) $(UPGRADE) --resolution lowest-direct --group lowest -o requirements/lowest.txt
	@$(NEWEST_COMPILE) $(UPGRADE) -o requirements/newest.txt
	@for platform in $(PLATFORMS); do for python in 3.14 3.15; do for lock in runtime dev; do \
		[[ $$python != 3.15 ]] || platform=$${platform/2_28/2_39}; \
		$(UV) pip install --quiet --dry-run --target build/wheels --python-platform $$platform --python-version $$python \
			--require-hashes --no-deps --only-binary :all: -r requirements/$$lock.txt || \
			{ echo "requirements/$$lock.txt lacks a wheel for Python $$python on $$platform" >&2; exit 1; }; \
	done; done; done

clean: ## Remove all generated files
	@rm -rf $(VENV) build dist .basedpyright .pytest_cache .ruff_cache .hypothesis .import_linter_cache
	@find . -name __pycache__ -type d -prune -exec rm -rf {} +

# Set-up ---------------------------------------------------------------------------------------------

NO_VENV := "This Python cannot create a virtual environment. On Debian or Ubuntu, run: sudo apt install python3.%d-venv"

OTHER_PYTHON := Install Python 3.14 if you have none, and run make with PYTHON=python3.14 or its path.

# $(call check_python,PYTHON,FIRST_STEP): fail, and say what to do, unless the locks have wheels for this Python here.
check_python = $(1) -c 'import platform, sys; libc, version = platform.libc_ver(); \
	is_old = libc == "glibc" and tuple(map(int, version.split(".")[:2])) < (2, 39); \
	fault = sys.version_info < (3, 14) and "Seapost needs 3.14 or newer" or sys.version_info >= (3, 15) and is_old and \
		"the wheel of orjson for it needs glibc 2.39, but this system has " + version; \
	sys.exit(fault and "%s is Python %d.%d: %s. %s" % ((sys.argv[1],) + sys.version_info[:2] + (fault, sys.argv[2])))' \
	$(1) "$(strip $(2) $(OTHER_PYTHON))"

# A failed `venv` leaves the interpreter's link behind, which make would take for a finished environment.
$(BIN)/python:
	@$(call check_python,$(PYTHON))
	@$(PYTHON) -c 'import ensurepip, venv' 2>/dev/null || $(PYTHON) -c 'import sys; sys.exit($(NO_VENV) % sys.version_info[1])'
	@$(PYTHON) -m venv $(VENV) || { rm -f $@; exit 1; }

# `make demo` needs only the runtime lock; the development lock holds the same pins and more.
# Up to 0.14.0, `seapost` owned all three commands, and pip would remove them after installing their new owners.
$(VENV)/.runtime: requirements/runtime.txt requirements/demo.txt $(PROJECT_FILES) | $(BIN)/python
	@$(call check_python,$(BIN)/python,Delete the folder $(VENV).)
	@echo "setting up $(VENV) (runtime, $$($(BIN)/python -V))"
	@$(PIP) install --require-hashes --no-deps --only-binary :all: -r requirements/runtime.txt
	@$(PIP) install --require-hashes --no-deps --no-build-isolation -r requirements/demo.txt
	@$(PIP) uninstall --yes seapost
	@$(PIP) install --no-deps --no-build-isolation $(EDITABLE)
	@touch $@

$(VENV)/.dev: requirements/dev.txt $(VENV)/.runtime
	@echo "setting up $(VENV) (development)"
	@$(PIP) install --require-hashes --no-deps --only-binary :all: -r requirements/dev.txt
	@touch $@

$(UV):
	@$(PYTHON) -m venv build/uv
	@build/uv/bin/pip -qq install uv

runtime: $(VENV)/.runtime

include tasks.mk
