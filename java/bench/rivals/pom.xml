<?xml version="1.0" encoding="UTF-8"?>
<!-- Each profile is the class path of one program, which bench/engines/java.py compiles. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>invalid.fusee</groupId>
  <artifactId>bench-rivals</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <profiles>
    <profile>
      <id>restate</id>
      <dependencies>
        <dependency>
          <groupId>dev.restate</groupId>
          <artifactId>sdk-java-http</artifactId>
          <version>2.4.0</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>temporal</id>
      <dependencies>
        <dependency>
          <groupId>io.temporal</groupId>
          <artifactId>temporal-sdk</artifactId>
          <version>1.42.0</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
