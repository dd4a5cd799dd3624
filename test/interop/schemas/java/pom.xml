<?xml version="1.0" encoding="UTF-8"?>
<!-- Maven only resolves the class path. Flink bundles Confluent's registry client under its own package names. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>stream.chronik</groupId>
  <artifactId>test-schemas</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <profiles>
    <profile>
      <id>flink</id>
      <dependencies>
        <dependency>
          <groupId>org.apache.flink</groupId>
          <artifactId>flink-sql-avro-confluent-registry</artifactId>
          <version>2.3.0</version>
          <exclusions>
            <exclusion>
              <groupId>*</groupId>
              <artifactId>*</artifactId>
            </exclusion>
          </exclusions>
        </dependency>
        <dependency>
          <groupId>org.apache.flink</groupId>
          <artifactId>flink-core</artifactId>
          <version>2.3.0</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
