# The commands for working on Fusee. The commands of the tests are in .ci/ci/commands.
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
RUN := cd .ci && ../$(BIN)/python -m ci.commands
export PIP_DISABLE_PIP_VERSION_CHECK := 1
# Without cached bytecode, each of the thousand processes that the tests start would compile anew.
unexport PYTHONDONTWRITEBYTECODE

include typescript/targets.mk go/targets.mk java/targets.mk rust/targets.mk tests/compat/targets.mk

# Every target with a plain name is a command, not a file.
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9-]*\):.*/\1/p' $(MAKEFILE_LIST))

help:
	@awk -F ':.*## ' '/^##@ / { print substr($$0, 5) } /^[a-z-]+:.*## / { printf "  make %-17s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)
	@echo "The tests are stages of CI: .ci/run --list all"

##@ Checks
test: lint ## run lint, type checks, and the engine's quick tests
	@$(RUN) test

check: ## run the stages of CI that cover your changes, or those after SINCE=COMMIT; repeats only what has changed
	@.ci/run --check $(addprefix --since=,$(SINCE))

lint: $(DEV) ## run ruff, and check the import layers and the purity of the cores
	@$(BIN)/ruff check .
	@$(BIN)/ruff format --check .
	@PYTHONPATH=. $(BIN)/lint-imports --no-logo --no-cache

types: $(DEV) ## run pyright and mypy in strict mode, on the package and on sample user code
	@$(BIN)/pyright --warnings & $(BIN)/mypy --no-error-summary; mypy=$$?; wait $$! && exit $$mypy

MINUTES ?= 60
# This limit only ends a hang, so a slow machine must not reach it.
SEED_SECONDS ?= 600
sim-all: $(DEV) ## simulate every level with new seeds, for MINUTES=60 in all
	@.ci/fast-python -m sim.swarm --seed-seconds $(SEED_SECONDS) --level all --seeds fresh --minutes $(MINUTES)

soak: $(PROJECT) ## check for 25 minutes that a group's memory and disk level off under steady load
	@$(BIN)/python -m cluster.local.soak $(ARGS)

##@ Demos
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

##@ Packages
protocol: $(DEV) ## write the schemas in protocol/, and the generated files of the SDKs
	@$(BIN)/python -m protocol

docs: $(DOCS) ## build the manual as a site in build/site; a broken link or anchor fails
	@NO_MKDOCS_2_WARNING=1 .venv-docs/bin/python -m mkdocs build
	@echo "the manual: build/site/index.html"

bundle: $(PROJECT) $(NODE_MODULES) ## build fusee with its own Python for x86-64 and Arm, and the package of each SDK, in dist; needs micromamba, cc, binutils, Cargo and Node, and Maven for Java
	@$(BIN)/python -m bundle
	@$(BIN)/python -m bundle.go
	@$(BIN)/python -m bundle.rust
	@if command -v mvn > /dev/null; then $(BIN)/python -m bundle.java; \
		else echo "left out dist/maven: the Java SDK needs Maven and JDK 25 or later"; fi

release: ## build every package into dist with checksums, and run each quickstart from them; publishes nothing
	@changes=$$(git status --short) && test -z "$$changes" || { echo "$$changes"; echo "a release must equal a commit: commit or remove these changes"; exit 1; }
	@$(MAKE) --silent $(DEV)
	@$(RUN) release

rename: $(DEV) $(NODE_MODULES) ## replace the placeholder names of the packages with yours: ARGS=--help
	@$(BIN)/python -m bundle.rename $(ARGS)

lock-bundle: $(PROJECT) ## pin the newest libraries that the bundle may use
	@$(BIN)/python -m bundle.lock

tag: $(PROJECT) ## give the present commit the tags of the release and of each Go module; pushes nothing
	@$(BIN)/python -m bundle.tag

WHEELS ?= dist/wheels
wheels: $(PROJECT) ## build the wheels of Fusee and the example shop into WHEELS, for a deployment
	@$(BIN)/python -m pip wheel -qq --no-deps --wheel-dir $(WHEELS) . examples/shop/

##@ Benchmarks
# The suite `features` needs the libraries that the tests use.
bench: $(BENCH) $(if $(filter server,$(SUITE)),$(CLUSTER)) $(if $(filter features,$(SUITE)),$(DEV)) ## compare speed, tail latency and memory with a commit's: ARGS="--against COMMIT"; or run SUITE=costs, features, server or engines
	@$(BIN)/python -m bench$(addprefix .,$(SUITE)) $(ARGS)

bench-placement: $(CLUSTER) $(BENCH) ## measure served pools and fleets, and compare with Celery on Redis, which it installs; needs micromamba
	@$(BIN)/python -m bench.placement $(ARGS)

##@ Cleaning
clean: ## remove everything that the other targets created
	rm -rf .venv .venv-collector .venv-floors .venv-agent-floors .venv-conda-* .fusee-bench-* build dist *.egg-info .mypy_cache .ruff_cache .pytest_cache
	rm -rf .venv-moto .venv-nginx .venv-ansible .venv-docs .fusee-lab .hypothesis .import_linter_cache examples/checkout/run cluster/*/run
	rm -rf .venv-chat-model .venv-wagtail .venv-django-5
	rm -rf typescript/node_modules typescript/dist typescript/build typescript/tools/*/node_modules typescript/tools/*/build typescript/*.tgz
	rm -rf $(foreach one,$(SHOP) $(NODE_WORKER) $(AI_CHAT),$(one)/node_modules $(one)/dist)
	rm -rf java/target $(STARTER)/target examples/target examples/manual/java/target examples/java_shop/target examples/five_languages/java/target rust/target
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

# The stages install environments through these names.
tools: $(DEV) $(TLC)
tools-cluster: $(CLUSTER)
tools-ansible: $(ANSIBLE)

$(PROJECT): pyproject.toml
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
.venv-conda-%/conda-meta:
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
