<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>invalid.fusee.examples</groupId>
    <artifactId>examples</artifactId>
    <version>0</version>
    <relativePath>../..</relativePath>
  </parent>
  <artifactId>worker</artifactId>

  <dependencies>
    <dependency>
      <groupId>invalid.fusee</groupId>
      <artifactId>fusee</artifactId>
      <version>0.7.0</version>
    </dependency>
  </dependencies>

  <build>
    <finalName>worker</finalName>
    <plugins>
      <!-- This packs the program and its dependencies into one jar. -->
      <plugin>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-maven-plugin</artifactId>
      </plugin>
    </plugins>
  </build>
</project>
