# The commands for working on Fusee. `make check` chooses among them, by .ci/ci/stages.py.
# Needs Python 3.15, git and make. Everything is installed below this directory.

.DEFAULT_GOAL := help

ifndef PYTHON
PYTHON := $(shell for p in python3 python3.15; do \
	$$p -c 'import sys; sys.exit(sys.version_info[:2] != (3, 15))' 2>/dev/null \
	&& { command -v $$p; break; }; done)
endif

# The environments are reinstalled only when pyproject.toml or the Python version changes.
KEY := $(shell { cat pyproject.toml; $(PYTHON) -VV 2>&1; } | cksum | cut -d' ' -f1)
PROJECT := .venv/.project-$(KEY)
DEV := .venv/.dev-$(KEY)
TLC := .venv/.tlc-$(KEY)
CLUSTER := .venv/.cluster-$(KEY)
AGENT := .venv/.agent-$(KEY)
BENCH := .venv/.bench-$(KEY)
ANSIBLE := .venv-ansible/.tools-$(KEY)
DOCS := .venv-docs/.tools-$(KEY)
BIN := .venv/bin
export PIP_DISABLE_PIP_VERSION_CHECK := 1
# Without cached bytecode, each of the thousand processes that the tests start would compile anew.
unexport PYTHONDONTWRITEBYTECODE

# Three workers keep two cores busy, because many tests wait for a process or a disk.
JOBS ?= 3
PYTEST_OPTIONS := -q -n $(JOBS) --dist worksteal
PYTEST := $(BIN)/python -m pytest $(PYTEST_OPTIONS)

# .ci/optimized-python may have provided a faster build of the default Python. It lacks RWF_DSYNC,
# so it runs only the simulator and the tests that do not concern the log's writes.
OPTIMIZED := $(wildcard .venv/optimized/bin/python)
FAST_PYTHON := $(or $(OPTIMIZED),$(BIN)/python)
FAST_PYTEST := $(FAST_PYTHON) -m pytest $(PYTEST_OPTIONS)

# These tests compute and never wait for a real clock, so they may share the cores with other work.
PURE_TESTS := $(addprefix tests/,base journal lint log programs record search testing vr wire test_docs.py \
	test_scenario_table.py test_tidy.py)
# The simulator's tests and the compatibility tests have targets of their own.
COMPAT_TESTS := tests/compat tests/agents/journals
SEPARATE_TESTS := tests/sim $(COMPAT_TESTS)
ENGINE_TESTS := $(addprefix tests/,across_workers admin agents api cli client embed encryption engine \
	executor loop offline runtime sdk store worker)
# These parts build on the engine. Their quick tests have their own target, to keep `make test` short.
ADDON_TESTS := $(addprefix tests/,admin agents archive bench cli cluster integrations metrics offline telemetry web)

# Each takes an expression of marks. Together they cover every folder but SEPARATE_TESTS.
run_pure = $(FAST_PYTEST) -m '$(1)' $(PURE_TESTS)
run_engine = $(FAST_PYTEST) -m '$(1)' $(ENGINE_TESTS) $(addprefix --ignore ,$(COMPAT_TESTS))
run_system = $(PYTEST) -m '$(1)' $(addprefix --ignore ,$(PURE_TESTS) $(ENGINE_TESTS) $(SEPARATE_TESTS))
run_io = $(run_engine); code=$$?; $(run_system) && exit $$code

# Takes the name of an SDK's folder.
test_libraries = .ci/postgresql $(BIN)/python -q 'tests/integrations/sdk_checks.py::test_libraries[$(1)]'

include typescript/targets.mk go/targets.mk java/targets.mk rust/targets.mk tests/compat/targets.mk

# Every target with a plain name is a command, not a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))

# The help lists these first. Each other target with a description follows under its "##@" heading.
MAIN_TARGETS := demo check test check-quick protocol docs sim-all bench release clean

help:
	@awk -F ':.*## ' -v main='$(MAIN_TARGETS)' ' \
		/^##@ / { rest = rest "\n" substr($$0, 5) "\n" } \
		/^[a-z0-9-]+:.*## / { \
			row[$$1] = sprintf("  make %-26s %s\n", $$1, $$2); \
			if (!index(" " main " ", " " $$1 " ")) rest = rest row[$$1] } \
		END { \
			print "Main targets"; count = split(main, names, " "); \
			for (i = 1; i <= count; i++) printf "%s", row[names[i]]; \
			printf "%s", rest }' $(MAKEFILE_LIST)

##@ More demos
demo: $(PROJECT) ## kill an engine several times while it processes orders, and check the result
	@$(BIN)/python -m examples.checkout

demo-cluster: $(CLUSTER) ## kill the primary of a group five times and deploy a bad and a good release while it processes orders, and check the result
	@$(BIN)/python -m cluster.local.demo $(ARGS)

demo-server: $(CLUSTER) ## kill and pause workers and their server while they process orders, and check the result
	@$(BIN)/python -m cluster.local.server_demo

demo-fleets: $(CLUSTER) $(SHOP)/dist/main.js ## kill servers, fleets in Python and TypeScript and a pool's processes under load, and move a workflow; needs Node 26 or later
	@$(BIN)/python -m cluster.local.fleets_demo $(ARGS)

demo-agent: $(AGENT) ## serve a chat with an agent, and kill its server in the middle of an answer; needs no API key
	@$(BIN)/python -m examples.agent $(ARGS)

demo-languages: $(CLUSTER) $(NODE_WORKER)/dist/worker.js java-examples rust-examples ## call steps in five languages from one workflow; needs Node, Go, Maven and Rust
	@command -v go > /dev/null || { echo "the step in Go needs Go 1.27 or later"; exit 1; }
	@go -C examples/five_languages/go build -o ../../../build/go_worker
	@$(BIN)/python -m examples.five_languages

demo-ansible: $(ANSIBLE) ## deploy, upgrade and repair a group on three throw-away systemd hosts; needs root
	@.venv-ansible/bin/python -m cluster.lab $(ARGS)

demo-kubernetes: $(PROJECT) ## install, upgrade and repair a group with the Helm chart under load, in a throw-away Kubernetes; needs root, or ARGS="--context C --registry R"
	@$(BIN)/python -m cluster.kubernetes_lab.demo $(ARGS)

##@ Python tests
check: ## run the stages of CI that cover your changes, or those after SINCE=COMMIT; repeats only what has changed
	@.ci/run --check $(addprefix --since=,$(SINCE))

test: lint ## run lint, type checks, and the engine's quick tests
	@$(MAKE) --no-print-directory -j 2 types unit-pure
	@$(MAKE) --no-print-directory unit-io

test-all: old-python test test-addons test-real test-slow test-manual-python test-compat test-sim test-sim-slow test-bugs test-evict test-server test-levels test-floors test-loops test-traced test-s3 test-postgresql ## run every Python test, also on the oldest dependencies and uvloop

lint: $(DEV) ## run ruff, and check the import layers and the purity of the cores
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@PYTHONPATH=. $(BIN)/lint-imports --no-logo --no-cache

types: $(DEV) ## run pyright and mypy in strict mode, on the package and on sample user code
	@$(BIN)/pyright --warnings & $(BIN)/mypy --no-error-summary; mypy=$$?; wait $$! && exit $$mypy

tools: $(DEV) $(TLC) # Only install the development tools.

old-python: $(DEV) # Only install the Python on which the tests run earlier releases.
	@.ci/old-python $(BIN)/python

unit: unit-pure unit-io test-addons

unit-pure: $(DEV)
	@$(call run_pure,not slow and not real)

unit-io: ENGINE_TESTS := $(filter-out $(ADDON_TESTS),$(ENGINE_TESTS))
unit-io: SEPARATE_TESTS += $(ADDON_TESTS)
unit-io: $(DEV)
	@$(call run_io,not slow and not real)

test-addons: $(DEV) ## run the quick tests of the command line, the web UI, backups, monitoring and the integrations
	@$(FAST_PYTEST) -m 'not slow and not real' $(filter $(ENGINE_TESTS),$(ADDON_TESTS)) $(addprefix --ignore ,$(COMPAT_TESTS)); \
		code=$$?; $(PYTEST) -m 'not slow and not real' $(filter-out $(ENGINE_TESTS),$(ADDON_TESTS)) && exit $$code

test-real: $(DEV) ## run the tests that start processes and are not slow
	@$(call run_io,real and not slow and not manual)

test-slow: test-slow-engine test-slow-system ## run the tests that are marked slow

test-slow-engine: $(DEV)
	@$(call run_engine,slow and not manual)

test-slow-system: $(DEV)
	@$(call run_system,slow and not manual)

test-manual: $(DEV) ## build the manual, and run the quick tests that read its pages
	@$(MAKE) --no-print-directory -j 2 docs unit-manual

unit-manual: $(DEV)
	@$(BIN)/python -m pytest -q -m 'manual and not slow and not real'

test-manual-python: $(DEV) ## run the Python programs and the commands of the manual
	@$(PYTEST) -m 'manual and (slow or real)'

test-compat: old-python ## test what each release stored and offered, and the upgrades from it
	@$(PYTEST) $(COMPAT_TESTS)

# CI runs test-compat as two stages. The second has the slow tests of the releases before the last.
QUICK_COMPAT := not slow or 52e3cb36

test-compat-quick: $(DEV)
	@$(PYTEST) -k '$(QUICK_COMPAT)' $(COMPAT_TESTS)

test-compat-slow: $(DEV)
	@$(PYTEST) -k 'not ($(QUICK_COMPAT))' $(COMPAT_TESTS)

test-sim: $(DEV) ## run the simulator's scenarios, and the quick tests of its levels and checkers
	@$(FAST_PYTEST) -m 'not slow' tests/sim

test-sim-slow: $(DEV) ## run the remaining tests of the simulator and of the pure cores
	@$(call run_pure,(slow or real) and not manual)
	@$(FAST_PYTEST) -m slow tests/sim --ignore tests/sim/test_bugs.py

test-bugs: $(DEV) ## check that each deliberate bug is caught
	@$(FAST_PYTEST) -m slow tests/sim/test_bugs.py

# A subset of `make evict` that covers most workflow features.
EVICTED := hooks/test_headers $(addprefix runs/test_,continue_as_new ends search_attributes starts) \
	$(addprefix messages/test_,queries signals undelivered_outcomes) \
	$(addprefix replay/test_,asyncio evicted_runs) streams/test_code_writes \
	$(addprefix steps/test_,retries slots steps timeouts)

test-evict: $(DEV)
	@$(FAST_PYTEST) --evict $(EVICTED:%=tests/embed/%.py)

# The tests of the public API that `make test-server` runs on workers.
SERVED := hooks/test_interceptors $(addprefix runs/test_,delete ends lists reset starts) \
	$(addprefix messages/test_,completions queries updates) \
	$(addprefix steps/test_,heartbeats retries steps timeouts) \
	children/test_children control/test_cancel replay/test_nondeterminism

test-server: $(DEV) ## run a part of the tests of the public API in server mode
	@$(FAST_PYTEST) --server -m 'not real and not slow' $(SERVED:%=tests/embed/%.py)

# A subset of `make levels`. Level 1 differs most; level 3 has today's values but none of the later features.
AT_LEVEL_1 := $(addprefix messages/test_,completions message_targets signal_handlers updates) \
	$(addprefix control/test_,cancel cleanup memo_and_status) children/test_children \
	$(addprefix runs/test_,reset search_attributes) $(addprefix steps/test_,heartbeats limits) \
	replay/test_patches
AT_LEVEL_3 := hooks/test_answers children/test_control messages/test_updates_and_continuing runs/test_retry
AT_LEVEL_4 := control/test_cleanup messages/test_finishing_runs
AT_LEVEL_5 := replay/test_nondeterminism steps/test_unusual_values
at_level = $(FAST_PYTEST) --run-level $(1) -m 'not real and not slow' tests/test_run_level_option.py \
	$(AT_LEVEL_$(1):%=tests/embed/%.py)

test-levels: $(DEV) ## run a part of the tests of the public API on runs of earlier format levels
	@$(call at_level,1)
	@$(call at_level,3)
	@$(call at_level,4)
	@$(call at_level,5)

test-floors: test-core-floors test-agent-floors ## test with the lowest supported version of each dependency and agent framework, and with SQLite 3.34

test-core-floors: $(DEV)
	@.ci/floors $(BIN)/python $(PYTEST_OPTIONS)

test-native: $(DEV) ## test the native module under sanitizers and with the oldest pydantic, and on new seeds for NATIVE_MINUTES; needs cc
	@.ci/native $(BIN)/python $(or $(NATIVE_MINUTES),0.3)

test-recipes: $(DEV) ## test the manual's recipes with a real Redis and MinIO, which it installs
	@.ci/recipes $(BIN)/python $(PYTEST_OPTIONS)

test-agent-floors: $(DEV)
	@.ci/agent-floors $(BIN)/python $(PYTEST_OPTIONS)

test-newest-agents: $(DEV) ## replay the stored agent runs on the newest version of each framework
	@.ci/newest-agents $(BIN)/python $(PYTEST_OPTIONS)

# The tests of the store and of the log's writer create no event loop.
LOOP_ENGINE_TESTS := $(addprefix tests/,client embed engine executor runtime telemetry test_loop_option.py)
LOOP_SYSTEM_TESTS := $(addprefix tests/,admin cli compat io node offline) --ignore tests/io/wal
GROUP_TESTS := $(addprefix tests/,node cli/cluster/test_real_processes.py \
	embed/group/test_replicas.py test_loop_option.py)

test-loops: test-loops-engine test-loops-system ## run the engine, group and CLI tests on uvloop, and the group tests without it

test-loops-system: $(DEV)
	@$(PYTEST) -m 'not slow' --loop uvloop $(LOOP_SYSTEM_TESTS)

test-loops-engine: $(DEV)
	@$(PYTEST) -m 'not slow' --loop uvloop $(LOOP_ENGINE_TESTS)
	@$(PYTEST) -m 'not slow' --loop asyncio $(GROUP_TESTS)

TRACED := $(addprefix tests/,loop/test_loop_asyncgens loop/test_loop_asyncio testing/test_simulator \
	embed/replay/test_async_generators embed/runs/test_ends embed/steps/test_steps)

test-traced: $(DEV) ## run a part of the tests under coverage
	@$(BIN)/python -m coverage run --data-file=build/coverage --source=fusee \
		-m pytest -q -m 'not slow and not real' $(TRACED:%=%.py)

test-s3: $(DEV) ## back up and restore a group with a real S3 server, which it installs: MinIO, or else moto
	@.ci/s3 $(BIN)/python

test-chat-model: $(DEV) $(NODE_MODULES) ## kill each agent integration while a real model answers, which it downloads; needs micromamba and Node
	@cd typescript && npm run --silent build
	@.ci/chat-model $(BIN)/python -q tests/chat_model/kill_checks.py

test-postgresql: $(DEV) ## test the database integrations on a real PostgreSQL, which it installs unless Debian's is there
	@.ci/postgresql $(BIN)/python $(PYTEST_OPTIONS) tests/integrations

test-djangos: $(DEV) ## test the backend for django.tasks with Wagtail, and on Django 5.2 with the backport; installs both
	@.ci/djangos $(BIN)/python wagtail $(PYTEST_OPTIONS) tests/integrations/wagtail_checks.py
	@.ci/djangos $(BIN)/python django-5 $(PYTEST_OPTIONS) tests/integrations/test_django_steps.py \
		tests/integrations/test_django_tasks.py

evict: $(DEV) ## run the in-process tests on engines that evict and replay each run after every operation
	@$(PYTEST) --evict -m 'not real and not slow and not style'

PUBLIC_API := $(addprefix tests/embed/,children control group hooks messages misuse replay runs schedules steps streams) \
	tests/encryption tests/worker tests/test_run_level_option.py

levels: $(DEV) ## run the tests of the public API on runs of each earlier format level, and on workers at the first
	@for level in 1 2 3 4 5 6; do \
		$(PYTEST) --run-level $$level -m 'not real and not slow' $(PUBLIC_API) || exit; done
	@$(PYTEST) --run-level 1 --server -m 'not real and not slow' $(SERVED:%=tests/embed/%.py)

check-quick: $(DEV) ## run ruff and the fast in-process tests; stop at the first failure
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@$(PYTEST) -x -m 'not slow and not real'

##@ Simulation and models
sim: sim-fresh sim-fixed ## simulate new seeds of one node, fixed seeds of groups, the scenarios, and one deliberate bug
	@$(BIN)/python -m sim.scenarios
	@$(BIN)/python -m sim.bugs --canary payload_hash_not_checked

# This limit only ends a hang, so a slow machine must not reach it.
SEED_SECONDS ?= 600
SWARM := $(FAST_PYTHON) -m sim.swarm --seed-seconds $(SEED_SECONDS)

# CI runs only these two parts of `make sim`, because the tests include the scenarios and the canary.
sim-fresh: $(DEV)
	@$(SWARM) --level byte --seeds fresh --minutes 1
	@$(SWARM) --level full --seeds fresh --minutes 1
	@$(SWARM) --level store --seeds fresh --minutes 0.5

SEEDS ?= 1000:1002
sim-quick: $(DEV) ## simulate two fixed seeds at every level, or SEEDS=FIRST:END
	@$(SWARM) --level all --seeds $(SEEDS)

sim-fixed: sim-fixed-groups sim-fixed-features

# A range that does not start at 0 continues the seeds that the level's tests in tests/sim run.
sim-fixed-groups: $(DEV)
	@$(SWARM) --level protocol --seeds 120:800
	@$(SWARM) --level node --seeds 40:700
	@$(SWARM) --level group --seeds 60:300
	@$(SWARM) --level cluster --seeds 8:70
	@$(SWARM) --level server --seeds 4:20
	@$(SWARM) --level model --mode server --seeds 4:16

sim-fixed-features: $(DEV)
	@$(SWARM) --level health --seeds 0:20
	@$(SWARM) --level schedules --seeds 0:30
	@$(SWARM) --level schedules --mode group --seeds 0:8
	@$(SWARM) --level clocks --seeds 0:4
	@$(SWARM) --level queues --seeds 0:12
	@$(SWARM) --level queues --mode group --seeds 0:3
	@$(SWARM) --level queues --mode server --seeds 0:6
	@$(SWARM) --level model --seeds 30:150
	@$(SWARM) --level model --mode group --seeds 0:30
	@$(SWARM) --level database --seeds 4:24
	@$(SWARM) --level database --mode group --seeds 4:12
	@$(SWARM) --level database --mode server --seeds 4:12
	@$(SWARM) --level streams --seeds 0:6
	@$(SWARM) --level streams --mode group --seeds 0:3
	@$(SWARM) --level streams --mode server --seeds 0:4
	@$(SWARM) --level deploys --seeds 4:12
	@$(SWARM) --level progress --seeds 2:20

MINUTES ?= 60
sim-all: $(DEV) ## simulate every level with new seeds, for MINUTES=60 in all
	@$(SWARM) --level all --seeds fresh --minutes $(MINUTES)

# CI does not run this: about one new seed in a few thousand finds a bug unrelated to the change under test.
sim-groups: $(DEV) ## simulate groups and servers with new seeds for 35 minutes
	@$(BIN)/python -m sim.swarm --level protocol --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level node --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level group --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level cluster --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level members --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level server --seeds fresh --minutes 5
	@$(BIN)/python -m sim.swarm --level model --mode server --seeds fresh --minutes 5

sim-model: $(DEV) ## check new generated programs against the model of the semantics for twenty minutes
	@$(BIN)/python -m sim.swarm --level model --seeds fresh --minutes 8
	@$(BIN)/python -m sim.swarm --level model --mode group --seeds fresh --minutes 6
	@$(BIN)/python -m sim.swarm --level model --mode server --seeds fresh --minutes 6

# Needs a Python that is linked to libsqlite3. On such a Python, `make test-all` runs a few of these seeds.
sim-files: $(DEV) ## simulate file faults below SQLite with new seeds for ten minutes
	@$(BIN)/python -m sim.swarm --level files --seeds fresh --minutes 2
	@$(BIN)/python -m sim.swarm --level full --workload files --seeds fresh --minutes 4
	@$(BIN)/python -m sim.swarm --level cluster --workload files --seeds fresh --minutes 4

tla: $(TLC) ## check the TLA+ models and their deliberate bugs; needs Java
	@$(BIN)/python -m tla.check $(MODELS)
	@$(BIN)/python -m tla.traces --seeds 0:8

tla-nightly: $(TLC) # Like `make tla`, with larger bounds and many traces. Takes hours.
	@$(BIN)/python -m tla.traces --seeds 0:2000
	@$(BIN)/python -m tla.check --nightly $(MODELS)

##@ Deployments
soak: $(PROJECT) ## check for 25 minutes that a group's memory and disk level off under steady load
	@$(BIN)/python -m cluster.local.soak $(ARGS)

test-demo-fleets: $(DEV) demo-fleets ## run the demo of fleets, and check that it fails for a deployment with deliberate bugs
	@$(BIN)/python -m pytest -q tests/cluster/fleets_demo_checks.py

test-linearizable: $(DEV) $(STATICCHECK) ## run real groups and servers through faults, and check their history with Porcupine; needs root and Go
	@! gofmt -l cluster/linearizable/checker | sed 's/$$/ needs gofmt/' | grep .
	@cd cluster/linearizable/checker && go vet . && "$(CURDIR)/$(STATICCHECK)" . && go test .
	@$(BIN)/python -m cluster.linearizable $(ARGS)

test-helm: $(DEV) ## lint and render the Helm chart, without a cluster
	@.ci/helm

PROMTOOL ?= promtool
alerts: $(DEV) ## test the alert rules and lint a replica's metrics; needs Prometheus's promtool
	@$(PROMTOOL) check rules --lint-fatal cluster/deploy/prometheus/fusee.rules.yml
	@$(PROMTOOL) test rules cluster/deploy/prometheus/fusee.rules.test.yml
	@$(BIN)/python -m tests.admin.scrapes | $(PROMTOOL) check metrics

PROMETHEUS ?= prometheus
dashboards: $(DEV) ## run every dashboard query against a Prometheus that scrapes a group; needs prometheus
	@PROMETHEUS=$(PROMETHEUS) $(BIN)/python -m pytest -q tests/metrics/test_dashboards.py

test-ansible: $(ANSIBLE) ## lint the Ansible collection, check its arguments, and validate the container manifests
	@.venv-ansible/bin/python -m pytest -q -n 2 --dist loadfile --no-loadscope-reorder -p tests.support.durations ansible/tests

##@ The host and all SDKs
test-released-sdks: $(DEV) $(NODE_MODULES) ## run the conformance suite with the four SDKs of each release on this host; needs Node, Go, Maven and Rust
	@$(BIN)/python -m pytest -q -n 2 -k '$(RELEASES)' tests/compat/sdk_checks.py

test-sdk-examples: $(CLUSTER) ## lint and test the shops in Java and Rust, and the example in five languages
	@$(MAKE) --no-print-directory -j 2 java-example-checks rust-example-checks
	@$(MAKE) --no-print-directory --assume-old java-examples demo-languages
	@cd $(NODE_WORKER) && ../../../typescript/node_modules/.bin/biome check .
	@cd examples/five_languages/go && ! gofmt -d . | grep . && go vet

test-start: $(DEV) ## follow the manual from an empty folder to three replicas, in each language; needs Node, Go, Maven and Rust
	@MAKEFLAGS= $(BIN)/python -m pytest -q -n 2 tests/manual/start_checks.py

test-sdk-demos: $(DEV) demo-java demo-rust ## run the demos in Java and Rust, and check that they fail for shops with deliberate bugs
	@$(BIN)/python -m pytest -q tests/cluster/java_demo_checks.py tests/cluster/rust_demo_checks.py

protocol: $(DEV) ## write the schemas in protocol/, and the generated files of the SDKs
	@$(BIN)/python -m protocol

fuzz-host: $(DEV) ## send bad lines to real hosts: fresh seeds, and each extreme value in each field
	@$(BIN)/python -m tests.protocol.fuzz seeds $(ARGS) && $(BIN)/python -m tests.protocol.fuzz sweep

##@ Packages
docs: $(DOCS) ## build the manual as a site in build/site; a broken link or anchor fails
	@NO_MKDOCS_2_WARNING=1 .venv-docs/bin/python -m mkdocs build
	@echo "the manual: build/site/index.html"

bundle: $(PROJECT) $(NODE_MODULES) ## build fusee with its own Python for x86-64 and Arm, and the package of each SDK, in dist; needs micromamba, cc, binutils, Cargo and Node, and Maven for Java
	@$(BIN)/python -m bundle
	@$(BIN)/python -m bundle.go
	@$(BIN)/python -m bundle.rust
	@if command -v mvn > /dev/null; then $(BIN)/python -m bundle.java; \
		else echo "left out dist/maven: the Java SDK needs Maven and JDK 25 or later"; fi

# These run in a root without a C library, on each processor. tests/bundle/empty_root.py names the tools.
ROOT_CHECKS := $(patsubst %,tests/bundle/%_checks.py,folder glibc network command)
BUNDLE_CHECKS := $(ROOT_CHECKS) $(patsubst %,tests/bundle/%_checks.py,npm go java rust)
BUNDLE_TOOLS := .venv-conda-sysroot_linux-64-2.17/conda-meta
ARM_TOOLS := .venv-conda-sysroot_linux-aarch64-2.28/conda-meta .venv-conda-qemu-execve-aarch64-10.2.2/conda-meta
CHECK_ARM := BUNDLE_CPU=arm64 $(BIN)/python -m pytest -q $(ROOT_CHECKS) tests/bundle/arm_checks.py

test-bundle: $(DEV) $(BUNDLE_TOOLS) bundle ## test the bundle in an empty root, and the package of each SDK in a new project; also needs Go, Maven and openssl
	@$(BIN)/python -m pytest -q $(BUNDLE_CHECKS)

test-bundle-arm: $(DEV) $(ARM_TOOLS) bundle ## test the bundle for Arm under qemu, which it installs; also needs Go and openssl
	@$(CHECK_ARM)

release: ## build every package into dist with checksums, and run each quickstart from them; publishes nothing
	@changes=$$(git status --short) && test -z "$$changes" || { echo "$$changes"; echo "a release must equal a commit: commit or remove these changes"; exit 1; }
	@$(MAKE) --no-print-directory $(DEV) $(ANSIBLE) $(BUNDLE_TOOLS) $(ARM_TOOLS) .venv-conda-helm-4.2.0/bin/helm bundle docs docs-typescript docs-go docs-java docs-rust
	@$(BIN)/python -m bundle.release
	@$(BIN)/python -m pytest -q $(BUNDLE_CHECKS) tests/bundle/release_checks.py
	@$(CHECK_ARM)

rename: $(DEV) $(NODE_MODULES) ## replace the placeholder names of the packages with yours: ARGS=--help
	@$(BIN)/python -m bundle.rename $(ARGS)

test-rename: $(DEV) ## rename a clone of the last commit, release and tag it, and run each quickstart from the result
	@$(BIN)/python -m pytest -q tests/bundle/rename_checks.py

lock-bundle: $(PROJECT) ## pin the newest libraries that the bundle may use
	@$(BIN)/python -m bundle.lock

tag: $(PROJECT) ## give the present commit the tags of the release and of each Go module; pushes nothing
	@$(BIN)/python -m bundle.tag

WHEELS ?= dist/wheels
wheels: $(PROJECT) ## build the wheels of Fusee and the example shop into WHEELS, for a deployment; with FUSEE_NATIVE=1 for hosts like this one
	@FUSEE_NATIVE=$(or $(FUSEE_NATIVE),0) $(BIN)/python -m pip wheel -qq --no-deps --wheel-dir $(WHEELS) . examples/shop/

##@ Benchmarks
bench: $(BENCH) ## compare the working tree's speed, tail latency and memory with a commit's: ARGS="--against COMMIT"
	@$(BIN)/python -m bench $(ARGS)

bench-costs: $(BENCH) ## measure the cost of a step by payload, and the gains from uvloop and other settings
	@$(BIN)/python -m bench.costs $(ARGS)

bench-features: $(DEV) ## measure what children, schedules, encryption, the web UI, backups, streams and agents cost
	@$(BIN)/python -m bench.features $(ARGS)

bench-server: $(CLUSTER) $(BENCH) ## measure server mode: latency, scaling, recovery, and many workers and clients
	@$(BIN)/python -m bench.server $(ARGS)

bench-placement: $(CLUSTER) $(BENCH) ## measure served pools and fleets, and compare with Celery on Redis, which it installs; needs micromamba
	@$(BIN)/python -m bench.placement $(ARGS)

bench-engines: $(BENCH) ## compare with other engines, which it installs and starts on loopback
	@$(BIN)/python -m bench.engines $(ARGS)

clean: typescript-clean java-clean rust-clean ## remove everything that the other targets created
	rm -rf .venv .venv-releases .venv-floors .venv-agent-floors .venv-conda-* .fusee-bench-* build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache
	rm -rf .venv-moto .venv-nginx .venv-ansible .venv-docs .fusee-lab .hypothesis .import_linter_cache examples/checkout/run cluster/*/run
	rm -rf .venv-chat-model .venv-wagtail .venv-django-5 .venv-oldest-pydantic fusee/record/codec/_native.abi3.so
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

$(PROJECT): pyproject.toml fusee/record/codec/_native.c
	@test -n "$(PYTHON)" || { echo "Fusee needs Python 3.15; name one: make PYTHON=..."; exit 1; }
	@echo "environment: .venv on $$($(PYTHON) --version)"
	@test "$$($(BIN)/python -VV 2>/dev/null)" = "$$($(PYTHON) -VV)" || $(PYTHON) -m venv --clear .venv \
		|| { echo "no venv module: on Debian and Ubuntu, apt install python3-venv"; exit 1; }
	@$(BIN)/python -m pip install -qq --upgrade 'pip>=25.1'
	@$(BIN)/python -m pip install -qq --editable .
	@rm -f .venv/.project-* && touch $@

$(DEV): $(PROJECT)
	@echo "environment: development tools"
	@$(BIN)/python -m pip install -qq --no-compile --group dev
	@rm -f .venv/.dev-* && touch $@

$(CLUSTER): $(PROJECT)
	@$(BIN)/python -m pip install -qq --group cluster
	@rm -f .venv/.cluster-* && touch $@

$(AGENT): $(PROJECT)
	@echo "environment: FastAPI and the OpenAI Agents SDK"
	@$(BIN)/python -m pip install -qq --group agent-demo
	@rm -f .venv/.agent-* && touch $@

$(BENCH): $(PROJECT)
	@$(BIN)/python -m pip install -qq --group bench
	@rm -f .venv/.bench-* && touch $@

$(TLC): $(PROJECT)
	@$(BIN)/python -m pip install -qq --group tla
	@rm -f .venv/.tlc-* && touch $@

.venv-conda-helm-%/bin/helm:
	@micromamba create --quiet --yes --prefix "$(CURDIR)/.venv-conda-helm-$*" --override-channels --channel conda-forge kubernetes-helm=$*

# The folder is named after a package and its version.
$(BUNDLE_TOOLS) $(ARM_TOOLS): .venv-conda-%/conda-meta:
	@micromamba create --quiet --yes --prefix "$(CURDIR)/$(@D)" --override-channels --channel conda-forge $$(echo $* | sed 's/\(.*\)-/\1=/')

# Ansible has its own environment, so that `make test` neither waits for it nor depends on it.
$(ANSIBLE): pyproject.toml
	@test -n "$(PYTHON)" || { echo "Fusee needs Python 3.15; name one: make PYTHON=..."; exit 1; }
	@echo "environment: .venv-ansible"
	@test "$$(.venv-ansible/bin/python -VV 2>/dev/null)" = "$$($(PYTHON) -VV)" || $(PYTHON) -m venv --clear .venv-ansible
	@.venv-ansible/bin/python -m pip install -qq --upgrade 'pip>=25.1'
	@.venv-ansible/bin/python -m pip install -qq --no-compile --group ansible
	@rm -f .venv-ansible/.tools-* && touch $@

# The site's tools have their own environment too. They read the source without importing it.
$(DOCS): pyproject.toml
	@test -n "$(PYTHON)" || { echo "Fusee needs Python 3.15; name one: make PYTHON=..."; exit 1; }
	@echo "environment: .venv-docs"
	@test "$$(.venv-docs/bin/python -VV 2>/dev/null)" = "$$($(PYTHON) -VV)" || $(PYTHON) -m venv --clear .venv-docs
	@.venv-docs/bin/python -m pip install -qq --upgrade 'pip>=25.1'
	@.venv-docs/bin/python -m pip install -qq --no-compile --group docs
	@rm -f .venv-docs/.tools-* && touch $@
