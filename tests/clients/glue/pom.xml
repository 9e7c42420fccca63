<?xml version="1.0" encoding="UTF-8"?>
<!-- AWS's serializers for Glue Schema Registry, without the transports, codecs and compilers that GlueSerde.java does not use. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>klog.clients</groupId>
  <artifactId>glue</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>software.amazon.glue</groupId>
      <artifactId>schema-registry-serde</artifactId>
      <version>3.0.1</version>
      <exclusions>
        <exclusion><groupId>software.amazon.awssdk</groupId><artifactId>apache-client</artifactId></exclusion>
        <exclusion><groupId>software.amazon.awssdk</groupId><artifactId>netty-nio-client</artifactId></exclusion>
        <exclusion><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-scripting-compiler-embeddable</artifactId></exclusion>
        <exclusion><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-scripting-compiler-impl-embeddable</artifactId></exclusion>
        <exclusion><groupId>org.jetbrains.kotlin</groupId><artifactId>kotlin-reflect</artifactId></exclusion>
        <exclusion><groupId>com.github.luben</groupId><artifactId>zstd-jni</artifactId></exclusion>
        <exclusion><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId></exclusion>
        <exclusion><groupId>com.squareup.wire</groupId><artifactId>wire-kotlin-generator</artifactId></exclusion>
        <exclusion><groupId>com.squareup.wire</groupId><artifactId>wire-swift-generator</artifactId></exclusion>
        <exclusion><groupId>com.squareup.wire</groupId><artifactId>wire-java-generator</artifactId></exclusion>
        <exclusion><groupId>com.charleskorn.kaml</groupId><artifactId>kaml-jvm</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
