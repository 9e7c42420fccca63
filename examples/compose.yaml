# One broker with a schema registry: docker compose -f examples/compose.yaml up
# Other containers use kafka:29092 and http://kafka:8081. Programs on the host use localhost:9092 and http://localhost:8081.
services:
  kafka:
    build:
      context: ..
      dockerfile: packaging/Dockerfile
    command: ["--registry-listen", "0.0.0.0:8081"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,DOCKER://kafka:29092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,DOCKER:PLAINTEXT
      KAFKA_NUM_PARTITIONS: "3"
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8081:8081
    volumes:
      - data:/var/lib/kafka/data
    healthcheck:
      test: ["CMD", "klog", "topic", "list", "-b", "localhost:9092"]
      interval: 5s

volumes:
  data:
