# The targets of the Java SDK. The root Makefile includes this file, so run make in the root.

##@ Java
# The examples use the options of the SDK's JVM.
EXAMPLES_MVN := MAVEN_OPTS="$$MAVEN_OPTS $$(xargs < java/.mvn/jvm.config)" mvn -B -q -f examples -Dmaven.test.skip
CHECK_MVN := FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" $(EXAMPLES_MVN)
STARTER := java/spring-boot-starter
MAVEN := FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" mvn --batch-mode --file java -Dorg.slf4j.simpleLogger.defaultLogLevel=warn

demo-java: $(CLUSTER) java-examples ## kill a Spring Boot shop and its host under load, alone and in a group; needs JDK 25 and Maven 3.10
	@$(BIN)/python -m cluster.local.shop_demo java $(ARGS)

java-examples:
	@command -v mvn > /dev/null || { echo "the examples in Java need JDK 25 and Maven 3.10"; exit 1; }
	@echo "building the examples in Java"
	@$(EXAMPLES_MVN) --projects :shop,:worker --also-make package

# Error Prone runs in the compiler, so it would skip the classes that another build has left.
test-java: $(DEV) ## lint and test the Java SDK against the real host, with the conformance suite; needs JDK 25 and Maven 3.10
	@rm -rf java/target/classes java/target/test-classes examples/manual/java/target
	@$(MAVEN) -Plint spotless:check test
	@$(CHECK_MVN) --projects :manual --also-make -P check-examples verify

test-java-spring: $(DEV) ## lint and test the starter on Spring Boot 4 and 3.5, alone, in a group and as a worker
	@rm -rf $(STARTER)/target/classes $(STARTER)/target/test-classes
	@$(CHECK_MVN) --projects ../$(STARTER) --also-make -P check-starter verify
	@rm -rf $(STARTER)/target/test-classes
	@$(CHECK_MVN) --projects ../$(STARTER) --also-make -P check-starter,boot-3 -Dmaven.main.skip -Dsurefire.reportNameSuffix=boot-3 test

docs-java: ## build the Javadoc of the SDK and its starter into build/api/java
	@rm -rf build/api/java $(foreach one,java $(STARTER),$(one)/target/reports $(one)/target/maven-javadoc-*)
	@mkdir -p build/api
	@$(EXAMPLES_MVN) --projects ../$(STARTER) --also-make package javadoc:javadoc-no-fork
	@cp -R java/target/reports/apidocs build/api/java
	@cp -R $(STARTER)/target/reports/apidocs build/api/java/spring-boot-starter

test-java-slow: $(DEV) docs-java ## test the Java SDK on servers, groups and the oldest Jackson
	@$(MAVEN) test -DexcludedGroups=none
	@$(MAVEN) surefire:test -Djackson.version=2.19.4 -Dtest='Tasks*,Mistakes*,Values*,Exceptions*,Client*'
	@$(BIN)/python -m pytest -q tests/bench/java_checks.py

test-manual-java: $(DEV) ## test only the code of docs/languages/java.md
	@$(MAVEN) test -Dtest=ManualTest

test-java-libraries: $(DEV) ## test how the SDK stores the values of real libraries
	@$(call test_libraries,java)

# Error Prone sees only what Maven compiles, so this first removes the classes of an earlier build.
java-example-checks: $(CLUSTER)
	@rm -rf examples/java_shop/target examples/five_languages/java/target
	@$(CHECK_MVN) --projects :shop,:worker --also-make -P check-examples verify

java-clean:
	rm -rf java/target $(STARTER)/target examples/target examples/manual/java/target examples/java_shop/target examples/five_languages/java/target
