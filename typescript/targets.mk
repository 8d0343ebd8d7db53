# The targets of the TypeScript SDK. The root Makefile includes this file, so run make in the root.

##@ TypeScript
NODE_MODULES := typescript/node_modules/.package-lock.json
SHOP := examples/typescript_shop
AI_CHAT := examples/ai_chat
NODE_WORKER := examples/five_languages/typescript

demo-typescript: $(CLUSTER) $(SHOP)/dist/main.js ## kill a Fastify shop and its host under load, alone and in a group; needs Node 26 or later
	@$(BIN)/python -m cluster.local.shop_demo typescript $(ARGS)

demo-ai-chat: $(DEV) $(AI_CHAT)/dist/server.js ## serve a chat on the AI SDK whose page goes on after you kill the server; needs Node 26 or later
	@cd $(AI_CHAT) && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" node dist/server.js

test-ai-chat: $(DEV) $(AI_CHAT)/dist/server.js ## kill that chat's server under a real Chromium
	@cd $(AI_CHAT) && ../../typescript/node_modules/.bin/biome check .
	@$(BIN)/python -m pytest -q tests/examples/ai_chat_checks.py

test-typescript: $(DEV) $(SHOP)/dist/main.js typescript/tools/runners/node_modules/.package-lock.json ## lint, type-check and test the TypeScript SDK against the real host; needs Node 26 or later
	@cd typescript && npm run --silent lint && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" npm test --silent
	@cd $(SHOP) && ../../typescript/node_modules/.bin/biome check .
	@cd examples/manual/typescript && ../../../typescript/node_modules/.bin/biome check .

docs-typescript: $(NODE_MODULES) ## build the API reference in build/api/typescript
	@cd typescript && node_modules/.bin/typedoc

test-typescript-slow: $(DEV) docs-typescript $(SHOP)/dist/main.js ## run the TypeScript SDK's conformance in every mode, with generated programs and planted bugs, and test the demo and the upgrades
	@cd typescript && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" npm run --silent test:slow
	@$(BIN)/python -m pytest -q -n 2 tests/cluster/typescript_demo_checks.py tests/compat/typescript_checks.py

test-typescript-frameworks: $(DEV) typescript/tools/frameworks/node_modules/.package-lock.json ## run the manual's programs for Fastify, NestJS and Next.js on the packed SDK
	@cd typescript && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" npm run --silent test:frameworks

test-manual-typescript: $(DEV) typescript/tools/runners/node_modules/.package-lock.json ## test only the code of the TypeScript pages
	@cd typescript && npm run --silent pretest && FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" \
		node --test --test-reporter=spec --test-timeout=300000 build/test/manual.test.js build/test/tools.test.js

test-typescript-libraries: $(DEV) ## test how the SDK stores the values of real libraries
	@$(call test_libraries,typescript)

typescript-clean:
	rm -rf typescript/node_modules typescript/dist typescript/build typescript/tools/*/node_modules typescript/tools/*/build typescript/*.tgz
	rm -rf $(SHOP)/node_modules $(SHOP)/dist $(NODE_WORKER)/node_modules $(NODE_WORKER)/dist $(AI_CHAT)/node_modules $(AI_CHAT)/dist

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
