<?xml version="1.0" encoding="UTF-8"?>
<!-- Maven only fetches the dependencies. dependencies.sha256 pins every jar that it resolves. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>invalid.cetera</groupId>
  <artifactId>libraries</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.7</version>
    </dependency>
  </dependencies>
</project>
