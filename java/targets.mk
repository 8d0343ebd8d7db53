# The targets of the Java SDK. The root Makefile includes this file, so run make in the root.

##@ Java
# The examples use the options of the SDK's JVM.
EXAMPLES_MVN := MAVEN_OPTS="$$MAVEN_OPTS $$(xargs < java/.mvn/jvm.config)" mvn -B -q -f examples -Dmaven.test.skip
MAVEN := FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" mvn --batch-mode --file java -Dorg.slf4j.simpleLogger.defaultLogLevel=warn

demo-java: $(CLUSTER) java-examples ## kill a Spring Boot shop and its host under load, alone and in a group; needs Maven and JDK 17 or later
	@$(BIN)/python -m cluster.local.shop_demo java $(ARGS)

java-examples:
	@command -v mvn > /dev/null || { echo "the examples in Java need Maven and JDK 17 or later"; exit 1; }
	@echo "building the examples in Java"
	@$(EXAMPLES_MVN) package

# Error Prone runs in the compiler, so it would skip the classes that another build has left.
test-java: $(DEV) ## lint and test the Java SDK against the real host, with the conformance suite; needs JDK 17 and Maven
	@rm -rf java/target/classes java/target/test-classes
	@$(MAVEN) -Plint spotless:check test

test-java-slow: $(DEV) build/jdk-21/bin/java build/jdk-25/bin/java ## test the Java SDK on servers, groups, Java 21 and 25, and the oldest Jackson; also needs micromamba
	@$(MAVEN) test -Djvm="$(CURDIR)/build/jdk-25/bin/java" -DexcludedGroups=none
	@$(MAVEN) surefire:test -Djvm="$(CURDIR)/build/jdk-21/bin/java" -Djackson.version=2.19.4 -Dtest='Tasks*,Mistakes*,Values*,Exceptions*,Client*'
	@$(BIN)/python -m pytest -q tests/bench/java_checks.py

test-java-libraries: $(DEV) ## test how the SDK stores the values of real libraries
	@$(call test_libraries,java)

# Error Prone sees only what Maven compiles, so this first removes the classes of an earlier build.
java-example-checks: $(CLUSTER)
	@rm -rf examples/java_shop/target examples/five_languages/java/target
	@FUSEE_COMMAND="$(CURDIR)/$(BIN)/fusee" $(EXAMPLES_MVN) -P check-examples verify

java-clean:
	rm -rf java/target examples/target examples/java_shop/target examples/five_languages/java/target

build/jdk-%/bin/java:
	@echo "environment: Java $*"
	@micromamba create --quiet --yes --prefix "$(CURDIR)/build/jdk-$*" --channel conda-forge openjdk=$*
