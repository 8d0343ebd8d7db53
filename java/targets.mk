# The targets of the Java SDK. The root Makefile includes this file, so run make in the root.

STARTER := java/spring-boot-starter

demo-java: $(CLUSTER) java-examples ## kill a Spring Boot shop and its host under load, alone and in a group; needs JDK 25 and Maven 3.10
	@$(BIN)/python -m cluster.local.shop_demo java $(ARGS)

java-examples:
	@command -v mvn > /dev/null || { echo "the examples in Java need JDK 25 and Maven 3.10"; exit 1; }
	@echo "building the examples in Java"
	@.ci/maven-examples --projects :shop,:worker --also-make package

docs-java: # build the Javadoc of the SDK and its starter into build/api/java
	@rm -rf build/api/java $(foreach one,java $(STARTER),$(one)/target/reports $(one)/target/maven-javadoc-*)
	@mkdir -p build/api
	@.ci/maven-examples --projects ../$(STARTER) --also-make package javadoc:javadoc-no-fork
	@cp -R java/target/reports/apidocs build/api/java
	@cp -R $(STARTER)/target/reports/apidocs build/api/java/spring-boot-starter
