services:
  redpanda:
    image: docker.redpanda.com/redpandadata/redpanda:v24.2.7
    command:
      - redpanda start
      - --overprovisioned
      - --kafka-addr internal://0.0.0.0:9092,external://0.0.0.0:19092
      - --advertise-kafka-addr
      - internal://redpanda:9092,external://localhost:${P0}
      - --schema-registry-addr=internal://0.0.0.0:8081,external://0.0.0.0:18081
      - --set redpanda.default_topic_partitions=5
    ports: ["${P0}:19092", "${P1}:18081", "${P2}:9644"]
  topics:
    image: docker.redpanda.com/redpandadata/redpanda:v24.2.7
    command: topic create orders audit -p 2 -X brokers=redpanda:9092
  console:
    image: docker.redpanda.com/redpandadata/console:v2.7.2
    profiles: [tools]
    ports: ["${P3}:8080"]
