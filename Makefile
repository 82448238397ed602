# Veltrix. `make` alone lists the main targets. Works with GNU make 3.81 and a POSIX shell; nothing here is
# Linux-only. PYTHON=/path/to/python chooses the Python that .venv is made with.

SHELL := /bin/sh
.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help

BIN := .venv/bin
RUNTIME := .venv/.installed-runtime
DEV := .venv/.installed-dev
SOURCES := $(wildcard src benchmarks scripts tests docs/conf.py)
# Tests need no annotations.
TYPED := $(wildcard src benchmarks scripts/dashboards scripts/provisioning.py)
page_files = $(wildcard $(foreach folder,kit site/* console/*,src/veltrix/pages/$(folder)/$(1)))
TEMPLATES := $(call page_files,templates/*.html)
SCRIPTS := $(filter-out %/zxing_reader.js,$(call page_files,assets/*.js))
STYLES := $(call page_files,styles/*.css) $(call page_files,assets/*.css)
INSTALL := $(BIN)/python -m scripts.engines
DENO := DENO_NO_UPDATE_CHECK=1 $(BIN)/deno --quiet
# Many tests wait for engines and processes, so three at once keep two cores busy. A file stays in one process, and
# tests/conftest.py orders the files.
ALONGSIDE = -n $(or $(JOBS),3) --dist loadfile --no-loadscope-reorder
# Tests start hundreds of Python processes. Without bytecode, each would compile everything anew.
PYTEST := PYTHONDONTWRITEBYTECODE= $(BIN)/pytest

# After the checkout was moved or its Python removed, the stamps below are no longer valid.
ifneq ($(shell .venv/bin/python -c 'print("runs")' 2>/dev/null) $(shell cat .venv/.home 2>/dev/null),runs $(shell pwd -P))
.PHONY: $(RUNTIME) $(DEV)
endif

# Lists the targets with a `##` comment, under the `##@` headings.
help:
	@echo "Veltrix: registrations for events, fair and never oversold."
	@awk -F ':.*## ' '/^##@ /{printf "\n%s\n", substr($$0, 5)} /^[a-z0-9-]+:.*## /{printf "  make %-14s %s\n", $$1, $$2}' Makefile

##@ Try
.PHONY: run demo demo-cluster cluster-picture

run: $(RUNTIME) ## start the platform with its default settings
	@$(BIN)/veltrix serve

demo: $(RUNTIME) ## start the platform, let 10,000 browsers order at once, and check every answer and mail
	@if [ -t 1 ]; then $(BIN)/veltrix demo --keep; else $(BIN)/veltrix demo; fi

demo-cluster: $(DEV) ## watch a cluster sell tickets while its leaders are killed, in five minutes
	@VELTRIX_REQUIRE_ENGINES=1 $(INSTALL) --cluster
	@PYTHONDONTWRITEBYTECODE= exec $(BIN)/veltrix cluster demo

# Put the timeline of the last `make demo-cluster` into the README.
cluster-picture:
	cp var/demo-cluster/timeline.svg docs/pictures/cluster.svg

##@ Develop
.PHONY: setup format format-pages check lint lint-format lint-code lint-pages lint-texts lint-types lint-imports \
	lint-rules docs clean pictures provisioning lock

setup: $(DEV) ## create .venv with all development tools (other targets do it when needed)

$(RUNTIME): requirements.lock pyproject.toml scripts/setup.sh
	@sh scripts/setup.sh requirements.lock
	@touch $@

$(DEV): requirements-dev.lock requirements.lock pyproject.toml scripts/setup.sh
	@sh scripts/setup.sh requirements-dev.lock
	@touch $(RUNTIME) $@

format: format-pages ## format the code
	$(BIN)/ruff check --fix-only --quiet $(SOURCES)
	$(BIN)/ruff format $(SOURCES)

format-pages: $(DEV)
	@$(BIN)/djlint --reformat --quiet --warn $(TEMPLATES)
	@$(DENO) fmt $(SCRIPTS) $(STYLES)

check: lint lint-rules ## check formatting, lint, types, import rules and project rules

# One target a tool, so that `make -k check` shows what all of them find.
lint: lint-format lint-code lint-pages lint-texts lint-types lint-imports

lint-format: $(DEV)
	$(BIN)/ruff format --check $(SOURCES)

lint-code: $(DEV)
	$(BIN)/ruff check $(SOURCES)

lint-pages: $(DEV)
	@$(BIN)/djlint --check --lint $(TEMPLATES)
	@$(DENO) fmt --check $(SCRIPTS) $(STYLES)
	@$(DENO) lint $(SCRIPTS)

lint-texts: $(DEV)
	$(BIN)/python scripts/catalogues.py check

lint-types: $(DEV)
	$(BIN)/mypy $(TYPED)

lint-imports: $(DEV)
	$(BIN)/lint-imports --no-logo

lint-rules: $(DEV)
	$(PYTEST) --tier rules

MANUAL = docs
SITE = build/docs
docs: $(DEV) ## build the manual into a static site in build/docs; fails on a broken link or anchor
	@$(BIN)/sphinx-build --quiet --fresh-env --nitpicky --fail-on-warning --doctree-dir "$(SITE).cache" "$(MANUAL)" "$(SITE)"
	@echo "Open $(SITE)/index.html"

clean: ## remove .venv, the engines and all caches
	[ ! -L .engines ] || rm -rf "$$(readlink .engines)"
	rm -rf .engines .venv .lock-venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache build dist
	find src tests scripts $(wildcard benchmarks) -name __pycache__ -type d -prune -exec rm -rf {} +

# Take the pictures of the manual again, with Chromium; SCENES="door team" takes only these.
pictures: $(DEV)
	@$(BIN)/python -m tests.support.filling.pictures $(SCENES)

# Rewrite deploy/: rules, dashboards, examples (RUNBOOKS=https://… for the runbooks' address).
provisioning: $(DEV)
	@$(BIN)/python -m scripts.provisioning deploy $(RUNBOOKS)

# Resolve the dependencies again (UPGRADE=1: to the newest versions; SOME="typer uvicorn": only these).
# The lock files have hashes and no hosts, so they install the same files from any mirror.
lock:
	@sh scripts/lock.sh $(if $(UPGRADE),--upgrade) $(addprefix --upgrade-package ,$(SOME))

##@ Test
.PHONY: test test-extended test-full test-tools simulate stories test-quick test-fast test-monitoring test-outages \
	mutants twins season engines clients tools

test: $(DEV) ## run the quick tier, within ten minutes (JOBS=1: in one process instead of three)
	@$(INSTALL) --quick
	$(PYTEST) --tier quick $(ALONGSIDE) -m "not slow"

test-extended: engines ## run the other tests of continuous integration, in about 45 minutes
	$(PYTEST) --tier extended $(ALONGSIDE) -m "not slow"

# Each of these needs the whole machine.
CONTAINER_TESTS := $(patsubst %,tests/system/%.py,cluster/test_three_hosts cluster/test_absent_hosts \
	cluster/test_deployment cluster/test_deployed_failover cluster/test_routine_work deploy/test_containers \
	deploy/test_kubernetes)
SATURATION_TEST := 'tests/system/cluster/test_early_failover.py::test_harmless_fault_causes_no_failover[saturated]'
test-full: tools ## run all tests, slow ones too, with every planted bug and fault and more examples (several hours)
	$(PYTEST) tests $(ALONGSIDE) --durations=10 --full $(addprefix --ignore ,$(CONTAINER_TESTS)) \
		--deselect $(SATURATION_TEST)
	$(PYTEST) $(CONTAINER_TESTS) $(SATURATION_TEST) --full

test-tools: ## install everything that tests need: Chromium and other system packages (with sudo), and `make tools`
	@sh scripts/system-packages.sh
	@$(MAKE) --no-print-directory tools

simulate: $(DEV) ## run the simulator with new seeds (MINUTES=10, JOBS=2); failures go to failing-seeds.txt
	@$(BIN)/veltrix simulate soak --minutes $(or $(MINUTES),10) --jobs $(or $(JOBS),2)

stories: $(DEV) ## play random stories about money and check their laws (COUNT=200, JOBS=2; SEED=17: only that one; FAULT=restarts)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.money_stories --jobs $(or $(JOBS),2) $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(FAULT),--fault $(FAULT))

# Everything to run before a commit.
test-quick: check test

# Lint, types and the tests of all tiers that need no browser, engine or other process.
test-fast: lint
	$(PYTEST) tests/fast $(ALONGSIDE) -m "not slow"

# Every dashboard query on a cluster of three of each (PROFILE=small: one of each).
test-monitoring: engines
	$(PYTEST) tests/system/cluster/test_monitoring.py --cluster-profile $(or $(PROFILE),ha)

# Races, long outages and a restore while people pay, on three of each (PROFILE=small: one of each).
test-outages: engines
	$(PYTEST) --full tests/system/cluster/test_money_under_faults.py --cluster-profile $(or $(PROFILE),ha)

# Plant every known bug, one at a time, and check that its own law finds it (JOBS=2).
mutants: $(DEV)
	@$(BIN)/python -m tests.support.simulator.mutants --jobs $(or $(JOBS),2)

# Play fresh stories on two installations and compare all they show (COUNT=20; SEED=17: only that one; TWIN=restart).
twins: $(DEV)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.twins $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(TWIN),--twin $(TWIN))

# Play six months of three organizers under faults (SEED=7: that season; COUNT=20: several; TRACE=1).
season: $(DEV)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.season $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(TRACE),--trace)

# Install Kafka, PostgreSQL, etcd and the other programs of `make test-extended` into .engines.
engines: $(DEV)
	@$(INSTALL) --extended

# Install the generators of API clients into .engines, for their tests.
clients: $(DEV)
	@$(INSTALL) clients java

# Install the programs of all tests into .engines, slow ones too (SOME="nginx caddy": only these).
tools: $(DEV)
	@$(INSTALL) $(SOME)

##@ Measure
.PHONY: bench compare rehearse rush bench-cluster bench-hosts bench-notify bench-simulate

PUBLISHED_FIGURES := journey onsale paid --rounds 2 --typing 10 --buyers 400
bench: $(DEV) ## measure the figures of benchmarks.md, within ten minutes (ALL=1: every benchmark, in up to two hours)
	@VELTRIX_REQUIRE_ENGINES= $(INSTALL) nginx
	@$(BIN)/veltrix demo
	@$(BIN)/python -m benchmarks $(if $(ALL),,$(PUBLISHED_FIGURES))

compare: $(DEV) ## measure Veltrix beside pretix and draw the README's chart, within 30 minutes (QUICK=1: only checks that it works)
	@VELTRIX_REQUIRE_ENGINES=1 $(INSTALL) postgres etcd kafka-archive nginx redis pretix
	@PYTHONDONTWRITEBYTECODE= exec $(BIN)/python -m benchmarks.compare $(if $(QUICK),--quick)

# FAULTS="nothing processing-stop" selects faults, and RATE=50 fixes the browsers a second. HOSTS=3 needs strace.
MAIN_FAULTS := nothing processing-kill processing-stop registration-kill kafka-broker-kill kafka-controller-kill \
	postgres-primary-kill postgres-node-kill postgres-node-kill-again etcd-leader-kill cpu-starvation everything-kill
HOST_FAULTS := disk-slow host-cut host-deaf host-mute host-slow
FAULTS ?= $(if $(ALL),,$(MAIN_FAULTS) $(if $(filter-out 0,$(HOSTS)),$(HOST_FAULTS)))
REHEARSE = PYTHONDONTWRITEBYTECODE= exec $(BIN)/veltrix cluster rehearse --events 2 --allow-slow \
	--rate 8 --browsers $(or $(RATE),100 --fit-rate) --repeat $(or $(REPEAT),1) --hosts $(or $(HOSTS),0)
# These are also measured without early failover.
LEASE_FAULTS = $(filter $(or $(FAULTS),%),postgres-node-kill $(if $(filter-out 0,$(HOSTS)),host-cut))
rehearse: $(DEV) ## measure a cluster's recovery from faults, in about 20 minutes (ALL=1: with soak tests; REPEAT=5; HOSTS=3 as root)
	@$(INSTALL) --cluster
	@$(if $(LEASE_FAULTS),$(REHEARSE) $(addprefix --fault ,$(LEASE_FAULTS)))
	@$(REHEARSE) --early-failover $(if $(LEASE_FAULTS),--more) $(addprefix --fault ,$(FAULTS))

# BROWSERS=19000 sets the size, OVER=50 spreads the arrivals over 50 s, and FAULTS=nothing leaves the faults out.
RUSH_FAULTS = $(if $(filter file,$(origin FAULTS)),,$(addprefix --fault ,$(FAULTS)))
rush: $(DEV) ## let 10,000 browsers order on one machine and on a cluster, with faults, in about 10 minutes (REPEAT=3)
	@$(INSTALL) --cluster
	@PYTHONDONTWRITEBYTECODE= exec $(BIN)/veltrix cluster rehearse --rush $(or $(BROWSERS),10000) \
		--over $(or $(OVER),0) --repeat $(or $(REPEAT),1) $(RUSH_FAULTS)

# Speed of a cluster on this machine, and where the time goes (QUICK=1: only checks that it works).
bench-cluster: engines
	@$(BIN)/python -m benchmarks.cluster $(if $(QUICK),--quick)

# Buyers' waits during routine work on three containers, as root (REPEAT=1; WORKS="control reboot": only these).
bench-hosts: $(DEV)
	@$(INSTALL) kafka seaweedfs pebble
	@REPEAT=$(or $(REPEAT),3) $(PYTEST) --capture=no tests/system/cluster/test_routine_work.py

# Mails and webhooks a second for each core (QUICK=1: only checks that it works).
bench-notify: $(DEV)
	@$(BIN)/python -m benchmarks.notify $(if $(QUICK),--quick)

# Simulated seconds for each CPU second, and where the time goes (QUICK=1: only checks that it works).
bench-simulate: $(DEV)
	@$(BIN)/python -m benchmarks.simulate $(if $(QUICK),--quick)

##@ Release
.PHONY: package release released released-rules

package: $(RUNTIME) ## build only the package that servers install (the wheel) into dist/
	@$(BIN)/python -m hatchling build --target wheel --directory dist

release: $(DEV) ## build wheel, source, Helm chart, SBOM and checksums into dist/
	@VELTRIX_REQUIRE_ENGINES=1 $(INSTALL) release
	@.engines/release/bin/python scripts/release.py

# Write tests/released/NAME: what this version offers and stores (NAME=0.7.0).
released: engines
	@$(BIN)/python -m tests.support.released.write $(or $(NAME),$(error NAME is missing: make released NAME=0.7.0))
	@$(BIN)/python -m tests.support.released.write_incident $(NAME)
	@$(BIN)/python -m tests.support.released.write_replica $(NAME)

# Record the decisions of rules versions that tests/released/rules lacks (NAME=0.7.0).
released-rules: $(DEV)
	@$(BIN)/python -m tests.support.released.write_rules $(or $(NAME),$(error NAME is missing: make released-rules NAME=0.7.0))
