<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemill.tests</groupId>
  <artifactId>connector-runtime</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <description>Camunda's connector runtime (Apache-2.0) without any of its connectors, for tests/broker/camunda_runtime.py</description>
  <properties>
    <!-- The latest release that the test machines can download. -->
    <connectors.version>8.8.7</connectors.version>
  </properties>
  <dependencyManagement>
    <dependencies>
      <!-- The versions of the libraries with which Camunda builds the runtime. -->
      <dependency>
        <groupId>io.camunda.connector</groupId>
        <artifactId>connector-runtime-parent</artifactId>
        <version>${connectors.version}</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>io.camunda.connector</groupId>
      <artifactId>spring-boot-starter-camunda-connectors</artifactId>
      <version>${connectors.version}</version>
    </dependency>
  </dependencies>
</project>
