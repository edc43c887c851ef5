<?xml version="1.0" encoding="UTF-8"?>
<!-- A project that depends only on the client. ../check builds it and sets the two properties. -->
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>example</groupId>
  <artifactId>empty</artifactId>
  <version>0</version>

  <dependencies>
    <dependency>
      <groupId>io.github.semanode</groupId>
      <artifactId>${semanode.artifact}</artifactId>
      <version>${semanode.version}</version>
    </dependency>
  </dependencies>
</project>
