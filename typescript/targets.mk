# The targets of the TypeScript SDK. The root Makefile includes this file, so run make in the root.

NODE_MODULES := typescript/node_modules/.package-lock.json
SHOP := examples/typescript_shop
AI_CHAT := examples/ai_chat
NODE_WORKER := examples/five_languages/typescript

##@ Demos of the SDKs
demo-typescript: $(CLUSTER) $(SHOP)/dist/main.js ## kill a Fastify shop and its host under load, alone and in a group; needs Node 26 or later
	@$(BIN)/python -m cluster.local.shop_demo typescript $(ARGS)

demo-ai-chat: $(DEV) $(AI_CHAT)/dist/server.js ## serve a chat on the AI SDK whose page goes on after you kill the server; needs Node 26 or later
	@cd $(AI_CHAT) && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" node dist/server.js

docs-typescript: $(NODE_MODULES) # build the API reference in build/api/typescript
	@cd typescript && node_modules/.bin/typedoc

$(NODE_MODULES): typescript/package-lock.json
	@command -v npm > /dev/null || { echo "the TypeScript SDK needs Node 26 or later, with npm"; exit 1; }
	@echo "environment: typescript/node_modules"
	@cd typescript && npm ci --loglevel=error

examples/%/node_modules/.package-lock.json: examples/%/package-lock.json | $(NODE_MODULES)
	@echo "environment: examples/$*/node_modules"
	@cd examples/$* && npm ci --loglevel=error

typescript/tools/%/node_modules/.package-lock.json: typescript/tools/%/package-lock.json | $(NODE_MODULES)
	@echo "environment: typescript/tools/$*/node_modules"
	@cd typescript/tools/$* && npm ci --loglevel=error

# The examples import the compiled SDK. The compiler also checks the types of all four.
$(SHOP)/dist/main.js: $(SHOP)/node_modules/.package-lock.json $(wildcard $(SHOP)/src/*.ts)
$(NODE_WORKER)/dist/worker.js: $(NODE_WORKER)/node_modules/.package-lock.json $(NODE_WORKER)/src/worker.ts
$(AI_CHAT)/dist/server.js: $(AI_CHAT)/node_modules/.package-lock.json $(wildcard $(AI_CHAT)/src/*.ts)
$(SHOP)/dist/main.js $(NODE_WORKER)/dist/worker.js $(AI_CHAT)/dist/server.js: $(NODE_MODULES) $(wildcard typescript/src/*.ts typescript/src/*/*.ts typescript/src/*/*/*.ts)
	@cd typescript && npm run --silent build
	@cd $(dir $(@D)) && npm run --silent build
