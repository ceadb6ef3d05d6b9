<?xml version="1.0" encoding="UTF-8"?>
<!-- tests/examples/moving.py sets the properties `zeebe` and `tidemill.version`. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <!-- The Spring Boot of applications for Camunda 8.6 and 8.7. -->
  <parent>
    <groupId>org.springframework.boot</groupId>
    <artifactId>spring-boot-starter-parent</artifactId>
    <version>3.4.5</version>
    <relativePath />
  </parent>
  <groupId>com.example</groupId>
  <artifactId>spring</artifactId>
  <version>1</version>

  <dependencies>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-test</artifactId>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>io.tidemill</groupId>
      <artifactId>tidemill-zeebe-spring-test-${zeebe}</artifactId>
      <version>${tidemill.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
</project>
