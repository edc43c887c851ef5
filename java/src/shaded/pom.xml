<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 https://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>

  <groupId>io.github.semanode</groupId>
  <artifactId>semanode-shaded</artifactId>
  <version>@version@</version>

  <name>Sema, shaded</name>
  <description>The Java client of Sema, with private copies of gRPC, Netty, protobuf and Guava.</description>
  <url>https://github.com/semanode/sema</url>
  <scm>
    <url>https://github.com/semanode/sema</url>
    <connection>scm:git:https://github.com/semanode/sema.git</connection>
  </scm>

  <dependencies>
    <!-- Nullness annotations, which tools recognize only under their original names. -->
    <dependency>
      <groupId>org.jspecify</groupId>
      <artifactId>jspecify</artifactId>
      <version>@jspecify.version@</version>
    </dependency>
  </dependencies>
</project>
