# The targets of the Go SDK. The root Makefile includes this file, so run make in the root.

##@ Go
STATICCHECK_VERSION := v0.8.2
STATICCHECK := build/staticcheck-$(STATICCHECK_VERSION)/staticcheck
GOTESTSUM_VERSION := v1.13.0
GOTESTSUM := build/gotestsum-$(GOTESTSUM_VERSION)/gotestsum
GO_EXAMPLES := examples/go_shop/ examples/five_languages/go/ examples/manual/go/
# This leaves out go/bench/rivals and the modules of test-go-libraries, whose dependencies are large.
GO_MODULES := $(filter-out go/libraries/ go/fuseeproto/,$(dir $(wildcard go/go.mod go/*/go.mod))) $(GO_EXAMPLES)

demo-go: $(CLUSTER) ## kill a net/http shop and its host under load, alone and in a group; needs Go 1.27 or later
	@command -v go > /dev/null || { echo "the Go shop needs Go 1.27 or later"; exit 1; }
	@go -C examples/go_shop build -o ../../build/go_shop
	@$(BIN)/python -m cluster.local.shop_demo go $(ARGS)

# The linters compute while the tests mostly wait for their hosts.
test-go: ## vet and test the Go SDK against the real host, with the written conformance scenarios; needs Go 1.27 and a C compiler
	@$(MAKE) --no-print-directory -j 2 go-vet go-race

test-go-slow: ## run staticcheck, generated programs and planted bugs on the Go SDK, and test fuseevet, the demo and the benchmark
	@$(MAKE) --no-print-directory -j 2 go-lint go-checks docs-go

docs-go: ## build the API reference in build/api/go
	@rm -rf build/api/go
	@go -C go run ./internal/reference "$(CURDIR)/build/api/go"

go-vet:
	@! gofmt -l go $(GO_EXAMPLES) | sed 's/$$/ needs gofmt/' | grep .
	@for module in $(filter-out go/fuseevet/,$(GO_MODULES)); do go -C $$module vet ./... || exit; done

go-lint: $(STATICCHECK)
	@go -C go/fuseevet vet ./...
	@for module in $(GO_MODULES) go/fuseeproto; do (cd $$module && "$(CURDIR)/$(STATICCHECK)" ./...) || exit; done

# Go's cache of results does not know the host's code, hence -count=1. go-vet runs vet.
# gotestsum runs `go test`, and writes each test's time into a report for the present directory.
GO_TEST := FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" "$(CURDIR)/$(GOTESTSUM)" --format standard-quiet --hide-summary skipped \
	--junitfile "$(CURDIR)/build/junit/go-$$(pwd | cksum | cut -d' ' -f1).xml" -- -count=1 -vet=off
# Examples cannot run in parallel, and each starts a host.
GO_SLOW_TESTS := '^Example|TestGeneratedPrograms|TestTheSuiteCatchesPlantedBugs'

go-race: $(DEV) $(GOTESTSUM)
	@for module in $(filter-out go/bench/ go/fuseevet/,$(GO_MODULES)); do \
		(cd $$module && $(GO_TEST) -race -skip $(GO_SLOW_TESTS) ./...) || exit; done

# fuseevet starts no goroutine, so its tests need no race detector.
go-checks: $(DEV) $(GOTESTSUM)
	@cd go && $(GO_TEST) -race -run '^Example' . ./fuseetest
	@cd go/internal/conformance && $(GO_TEST)
	@$(BIN)/python -m pytest -q tests/cluster/go_demo_checks.py tests/bench/go_checks.py
	@cd go/fuseevet && $(GO_TEST)

test-manual-go: $(DEV) $(GOTESTSUM) ## test only the code of docs/languages/go.md
	@cd go && $(GO_TEST) -run TestTheGuidesCode .
	@cd go/fuseevet && $(GO_TEST) -run TestTheGuidesCode

test-go-libraries: $(DEV) ## test how the SDK stores the values of real libraries
	@$(call test_libraries,go)

$(STATICCHECK):
	@command -v go > /dev/null || { echo "the checks of the Go SDK need Go 1.27 or later"; exit 1; }
	@echo "environment: staticcheck"
	@GOBIN="$(CURDIR)/$(@D)" go install honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)

$(GOTESTSUM):
	@command -v go > /dev/null || { echo "the checks of the Go SDK need Go 1.27 or later"; exit 1; }
	@echo "environment: gotestsum"
	@GOBIN="$(CURDIR)/$(@D)" go install gotest.tools/gotestsum@$(GOTESTSUM_VERSION)
