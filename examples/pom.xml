<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>4.2.1</version>
    <relativePath/>
  </parent>
  <groupId>invalid.fusee.examples</groupId>
  <artifactId>examples</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <!-- The SDK and its starter are modules here, so the examples use their present code and install nothing in ~/.m2. -->
  <modules>
    <module>../java</module>
    <module>../java/spring-boot-starter</module>
    <module>five_languages/java</module>
    <module>java_shop</module>
    <module>manual/java</module>
  </modules>

  <properties>
    <java.version>25</java.version>
    <format.style>PALANTIR</format.style>
  </properties>

  <profiles>
    <!-- The formatter and the linter of ../java/pom.xml. With -Dmaven.test.skip, only the examples' tests run. -->
    <profile>
      <id>check-examples</id>
      <build>
        <plugins>
          <plugin>
            <groupId>com.diffplug.spotless</groupId>
            <artifactId>spotless-maven-plugin</artifactId>
            <version>3.12.0</version>
            <configuration>
              <java>
                <palantirJavaFormat><version>2.103.0</version><style>${format.style}</style></palantirJavaFormat>
              </java>
            </configuration>
            <executions>
              <execution><goals><goal>check</goal></goals></execution>
            </executions>
          </plugin>
          <plugin>
            <artifactId>maven-compiler-plugin</artifactId>
            <configuration>
              <skip>false</skip>
              <compilerArgs>
                <arg>-Werror</arg>
                <arg>-Xlint:all,-serial,-processing,-try</arg>
                <arg>-XDcompilePolicy=simple</arg>
                <arg>--should-stop=ifError=FLOW</arg>
                <arg>-Xplugin:ErrorProne</arg>
              </compilerArgs>
              <annotationProcessorPaths>
                <path>
                  <groupId>com.google.errorprone</groupId>
                  <artifactId>error_prone_core</artifactId>
                  <version>2.54.0</version>
                </path>
              </annotationProcessorPaths>
            </configuration>
          </plugin>
          <plugin>
            <artifactId>maven-surefire-plugin</artifactId>
            <configuration><skip>false</skip></configuration>
          </plugin>
        </plugins>
      </build>
    </profile>
  </profiles>
</project>
