services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.6.0
    ports: ["2181:2181"]
  kafka:
    image: confluentinc/cp-kafka:7.6.0
    ports:
      - "${P1}:9101"
      - "${P2}:29092"
      - "${P0}:9092"
    environment:
      KAFKA_BROKER_ID: 7
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:${P0}
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:29092,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_NUM_PARTITIONS: 4
      KAFKA_JMX_PORT: 9101
      KAFKA_LOG_DIRS: /var/lib/kafka/a,/var/lib/kafka/b
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
    volumes:
      - ./data:/var/lib/kafka
  init:
    image: confluentinc/cp-kafka:7.6.0
    entrypoint: [/bin/sh, -c]
    command: |
      "
      touch ran
      kafka-topics --bootstrap-server kafka:29092 --list
      for topic in orders payments; do
        kafka-topics --bootstrap-server kafka:29092 --create --if-not-exists --topic $$topic --partitions 3 --config retention.ms=86400000
      done
      "
  schemas:
    image: confluentinc/cp-schema-registry:7.6.0
    ports: ["${P3}:8085"]
    environment:
      SCHEMA_REGISTRY_LISTENERS: http://0.0.0.0:8085
  ui:
    image: provectuslabs/kafka-ui:latest
    ports: ["${P4}:8080"]
  schema-registry:
    image: example/catalog
    ports: ["${P5}:8081"]
    env_file: missing.env
    environment:
      BROKERS: kafka:29092
      TOKEN: ${CATALOG_TOKEN:?set the token}
  connect:
    image: confluentinc/cp-kafka-connect:7.6.0
    environment:
      CONNECT_BOOTSTRAP_SERVERS: PLAINTEXT://kafka:29092
