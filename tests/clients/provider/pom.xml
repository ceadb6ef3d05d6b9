<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tidemill</groupId>
  <artifactId>provider</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <build>
    <plugins>
      <!-- Keycloak as a zip: mvn dependency:copy puts it into the folder of -DoutputDirectory. -->
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-dependency-plugin</artifactId>
        <version>3.11.0</version>
        <configuration>
          <artifactItems>
            <artifactItem>
              <groupId>org.keycloak</groupId>
              <artifactId>keycloak-quarkus-dist</artifactId>
              <!-- The latest release whose archive the test machines can download. -->
              <version>26.7.3</version>
              <type>zip</type>
            </artifactItem>
          </artifactItems>
        </configuration>
      </plugin>
    </plugins>
  </build>
</project>
