<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemill.tests</groupId>
  <artifactId>zeebe-timers</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <description>Zeebe's model library (Apache-2.0), for tests/broker/timer_syntax.py</description>
  <dependencies>
    <dependency>
      <groupId>io.camunda</groupId>
      <artifactId>zeebe-bpmn-model</artifactId>
      <version>8.10.7</version>
    </dependency>
  </dependencies>
</project>
