# The targets of the Go SDK. The root Makefile includes this file, so run make in the root.

demo-go: $(CLUSTER) ## kill a net/http shop and its host under load, alone and in a group; needs Go 1.27 or later
	@command -v go > /dev/null || { echo "the Go shop needs Go 1.27 or later"; exit 1; }
	@go -C examples/go_shop build -o ../../build/go_shop
	@$(BIN)/python -m cluster.local.shop_demo go $(ARGS)

docs-go: # build the API reference in build/api/go
	@rm -rf build/api/go
	@go -C go run ./internal/reference "$(CURDIR)/build/api/go"

build/staticcheck-%/staticcheck:
	@command -v go > /dev/null || { echo "the checks of the Go SDK need Go 1.27 or later"; exit 1; }
	@echo "environment: staticcheck"
	@GOBIN="$(CURDIR)/$(@D)" go install honnef.co/go/tools/cmd/staticcheck@$*

build/gotestsum-%/gotestsum:
	@command -v go > /dev/null || { echo "the checks of the Go SDK need Go 1.27 or later"; exit 1; }
	@echo "environment: gotestsum"
	@GOBIN="$(CURDIR)/$(@D)" go install gotest.tools/gotestsum@$*
