# Veltrix. `make` alone lists the targets. Works with GNU make 3.81 and a POSIX shell; nothing here is
# Linux-only. PYTHON=/path/to/python chooses the Python that .venv is made with.

SHELL := /bin/sh
.DEFAULT_GOAL := help
.NOTPARALLEL:
.PHONY: help setup engines clients tools test-tools package release demo demo-cluster cluster-picture run test check bench bench-cluster bench-notify bench-simulate rehearse simulate mutants stories season released released-rules docs pictures provisioning format format-pages lock clean \
	lint lint-format lint-code lint-pages lint-texts lint-types lint-imports \
	test-quick test-fast test-system test-full test-rules test-unit test-conformance test-api test-clients test-cluster test-monitoring test-outages test-e2e

BIN := .venv/bin
RUNTIME := .venv/.installed-runtime
DEV := .venv/.installed-dev
SOURCES := $(wildcard src benchmarks scripts tests docs/conf.py)
# Tests need no annotations.
TYPED := $(wildcard src benchmarks)
page_files = $(wildcard $(foreach folder,kit site/* console/*,src/veltrix/$(folder)/$(1)))
TEMPLATES := $(call page_files,templates/*.html)
SCRIPTS := $(call page_files,assets/*.js)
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

help: ## list these targets
	@echo "Veltrix: registrations for events, fair and never oversold."
	@echo
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  make %-18s %s\n", $$1, $$2}' Makefile

setup: $(DEV) ## create .venv with all development tools (other targets do it when needed)

$(RUNTIME): requirements.lock pyproject.toml scripts/setup.sh
	@sh scripts/setup.sh requirements.lock
	@touch $@

$(DEV): requirements-dev.lock requirements.lock pyproject.toml scripts/setup.sh
	@sh scripts/setup.sh requirements-dev.lock
	@touch $(RUNTIME) $@

engines: $(DEV) ## install Kafka, PostgreSQL, etcd and the other programs of `make test` into .engines
	@$(INSTALL) --quick

clients: $(DEV) ## install the generators of API clients into .engines, for their tests
	@$(INSTALL) clients java

tools: $(DEV) ## install the programs of all tests into .engines, slow ones too (SOME="nginx caddy": only these)
	@$(INSTALL) $(SOME)

test-tools: ## install everything that tests need: Chromium and other system packages (with sudo), and `make tools`
	@sh scripts/system-packages.sh
	@$(MAKE) --no-print-directory tools

package: $(RUNTIME) ## build only the package that servers install (the wheel) into dist/
	@$(BIN)/python -m hatchling build --target wheel --directory dist

release: $(DEV) ## build wheel, source, Helm chart, SBOM and checksums into dist/
	@VELTRIX_REQUIRE_ENGINES=1 $(INSTALL) release
	@.engines/release/bin/python scripts/release.py

demo: $(RUNTIME) ## start the platform, let 10,000 browsers order at once, and check every answer and mail
	@if [ -t 1 ]; then $(BIN)/veltrix demo --keep; else $(BIN)/veltrix demo; fi

demo-cluster: $(DEV) ## watch a cluster sell tickets while its leaders are killed, in five minutes
	@VELTRIX_REQUIRE_ENGINES=1 $(INSTALL) --cluster
	@PYTHONDONTWRITEBYTECODE= exec $(BIN)/veltrix cluster demo

run: $(RUNTIME) ## start the platform with its default settings
	@$(BIN)/veltrix serve

check: lint test-rules ## format, lint, types, import rules, project rules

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

test-quick: JOBS ?= 2
test-quick: lint ## before every commit: lint, the rules, each package's main behaviour, one purchase (two minutes)
	$(PYTEST) @tests/quick.txt $(ALONGSIDE) -m "not slow"

test: $(DEV) ## lint and both suites, as in continuous integration (JOBS=1: in one process instead of three)
	@lint=passed; $(MAKE) --no-print-directory --keep-going lint || lint=FAILED; \
		$(MAKE) --no-print-directory engines && $(PYTEST) tests $(ALONGSIDE) -m "not slow"; tests=$$?; \
		echo "Lint and types: $$lint"; [ $$lint = passed ] && exit $$tests

test-fast: lint test-unit ## lint, types and all tests that need no browser, engine or other process

test-system: engines ## the tests that need a browser, an engine or another process
	$(PYTEST) tests/system $(ALONGSIDE) --durations=10 -m "not slow"

# Each of these needs the whole machine.
CONTAINER_TESTS := $(patsubst %,tests/system/%.py,cluster/test_three_hosts cluster/test_absent_hosts \
	cluster/test_deployment deploy/test_containers deploy/test_kubernetes)
test-full: tools ## all tests, slow ones too, with every planted bug and fault and more examples (several hours)
	$(PYTEST) tests $(ALONGSIDE) --durations=10 --full $(addprefix --ignore ,$(CONTAINER_TESTS))
	$(PYTEST) $(CONTAINER_TESTS) --full

test-rules: $(DEV) ## only the project rules
	$(PYTEST) tests/fast/project

test-unit: $(DEV) ## the fast suite without lint (HYPOTHESIS_PROFILE=thorough: more examples)
	$(PYTEST) tests/fast $(ALONGSIDE) --durations=10 -m "not slow"

test-conformance: engines ## one suite for each port, run on every adapter
	$(PYTEST) tests/fast/conformance tests/system/conformance

test-api: $(DEV) ## the HTTP API against its OpenAPI description
	$(PYTEST) tests/fast/api

test-clients: clients ## clients generated from the API's description
	$(PYTEST) tests/system/clients

test-cluster: engines ## a cluster of real engines on this machine
	$(PYTEST) tests/system/cluster

test-monitoring: engines ## every dashboard query on a cluster of three of each (PROFILE=small: one of each)
	$(PYTEST) tests/system/cluster/test_monitoring.py --cluster-profile $(or $(PROFILE),ha)

test-outages: engines ## races, long outages and a restore while people pay, on three of each (PROFILE=small: one of each)
	$(PYTEST) --full tests/system/cluster/test_money_under_faults.py --cluster-profile $(or $(PROFILE),ha)

test-e2e: $(DEV) ## real processes that are killed
	$(PYTEST) tests/system/e2e

README_FIGURES := journey onsale paid --rounds 2 --typing 10 --buyers 400
bench: $(DEV) ## measure the README's figures, within ten minutes (ALL=1: every benchmark, in up to two hours)
	@VELTRIX_REQUIRE_ENGINES= $(INSTALL) nginx
	@$(BIN)/veltrix demo
	@$(BIN)/python -m benchmarks $(if $(ALL),,$(README_FIGURES))

bench-cluster: engines ## speed of a cluster on this machine, and where the time goes (QUICK=1: only checks that it works)
	@$(BIN)/python -m benchmarks.cluster $(if $(QUICK),--quick)

bench-notify: $(DEV) ## mails and webhooks a second for each core (QUICK=1: only checks that it works)
	@$(BIN)/python -m benchmarks.notify $(if $(QUICK),--quick)

bench-simulate: $(DEV) ## simulated seconds for each CPU second, and where the time goes (QUICK=1: only checks that it works)
	@$(BIN)/python -m benchmarks.simulate $(if $(QUICK),--quick)

MAIN_FAULTS := nothing processing-kill processing-stop registration-kill kafka-leader-kill postgres-primary-kill \
	postgres-node-kill etcd-leader-kill everything-kill
HOST_FAULTS := disk-slow host-cut host-deaf host-mute host-slow
FAULTS ?= $(if $(ALL),,$(MAIN_FAULTS) $(if $(filter-out 0,$(HOSTS)),$(HOST_FAULTS)))
rehearse: $(DEV) ## measure a cluster's recovery from faults, in about ten minutes (ALL=1: with soak tests; REPEAT=5; HOSTS=3 as root)
	@$(INSTALL) --cluster
	@PYTHONDONTWRITEBYTECODE= exec $(BIN)/veltrix cluster rehearse --rate 16 --fit-rate --events 2 --allow-slow \
		--repeat $(or $(REPEAT),1) --hosts $(or $(HOSTS),0) $(addprefix --fault ,$(FAULTS))

provisioning: $(DEV) ## rewrite deploy/: rules, dashboards, examples (RUNBOOKS=https://… for the runbooks' address)
	@$(BIN)/python -m veltrix.observability.provisioning deploy $(RUNBOOKS)

simulate: $(DEV) ## run the simulator with new seeds (MINUTES=10, JOBS=2); failures go to failing-seeds.txt
	@$(BIN)/veltrix simulate soak --minutes $(or $(MINUTES),10) --jobs $(or $(JOBS),2)

mutants: $(DEV) ## plant every known bug, one at a time, and check that its own law finds it (JOBS=2)
	@$(BIN)/python -m tests.support.simulator.mutants --jobs $(or $(JOBS),2)

stories: $(DEV) ## play random stories about money and check their laws (COUNT=200, JOBS=2; SEED=17: only that one; FAULT=restarts)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.money_stories --jobs $(or $(JOBS),2) $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(FAULT),--fault $(FAULT))

.PHONY: twins
twins: $(DEV) ## play fresh stories on two installations and compare all they show (COUNT=20; SEED=17: only that one; TWIN=restart)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.twins $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(TWIN),--twin $(TWIN))

season: $(DEV) ## play six months of three organizers under faults (SEED=7: that season; COUNT=20: several; TRACE=1)
	@PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.support.season $(if $(COUNT),--count $(COUNT)) $(if $(SEED),--seed $(SEED)) $(if $(TRACE),--trace)

released: engines ## write tests/released/NAME: what this version offers and stores (NAME=0.7.0)
	@$(BIN)/python -m tests.support.released.write $(or $(NAME),$(error NAME is missing: make released NAME=0.7.0))
	@$(BIN)/python -m tests.support.released.write_incident $(NAME)
	@$(BIN)/python -m tests.support.released.write_replica $(NAME)

released-rules: $(DEV) ## record the decisions of rules versions that tests/released/rules lacks (NAME=0.7.0)
	@$(BIN)/python -m tests.support.released.write_rules $(or $(NAME),$(error NAME is missing: make released-rules NAME=0.7.0))

MANUAL = docs
SITE = build/docs
docs: $(DEV) ## build the manual into a static site in build/docs; fails on a broken link or anchor
	@$(BIN)/sphinx-build --quiet --fresh-env --nitpicky --fail-on-warning --doctree-dir "$(SITE).cache" "$(MANUAL)" "$(SITE)"
	@echo "Open $(SITE)/index.html"

pictures: $(DEV) ## take the pictures of the manual again, with Chromium; SCENES="door team" takes only these
	@$(BIN)/python -m tests.support.filling.pictures $(SCENES)

cluster-picture: ## put the timeline of the last `make demo-cluster` into the README
	cp var/demo-cluster/timeline.svg docs/pictures/cluster.svg

format: format-pages ## format the code
	$(BIN)/ruff check --fix-only --quiet $(SOURCES)
	$(BIN)/ruff format $(SOURCES)

format-pages: $(DEV)
	@$(BIN)/djlint --reformat --quiet --warn $(TEMPLATES)
	@$(DENO) fmt $(SCRIPTS) $(STYLES)

lock: ## resolve the dependencies again (UPGRADE=1: to the newest versions)
	@sh scripts/lock.sh $(if $(UPGRADE),--upgrade)

clean: ## remove .venv, the engines and all caches
	[ ! -L .engines ] || rm -rf "$$(readlink .engines)"
	rm -rf .engines .venv .lock-venv .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache build dist
	find src tests scripts $(wildcard benchmarks) -name __pycache__ -type d -prune -exec rm -rf {} +
