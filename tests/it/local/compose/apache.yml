name: Trio
x-common: &common
  KAFKA_PROCESS_ROLES: broker
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_BROKER_RACK: east
services:
  controller:
    image: &image apache/kafka:4.0.0
    environment:
      <<: *common
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://:9093
  broker-a:
    image: *image
    ports: ["${P0}:9092"]
    environment:
      <<: *common
      KAFKA_NODE_ID: 6
      KAFKA_ADVERTISED_LISTENERS: INSIDE://broker-a:19092,OUTSIDE://localhost:${P0}
  broker-b:
    image: *image
    ports:
      - {target: 9092, published: "${P1}", host_ip: 0.0.0.0}
    environment:
      KAFKA_BROKER_RACK: west
      <<: [*common]
      KAFKA_NODE_ID: 5
      KAFKA_ADVERTISED_LISTENERS: INSIDE://broker-b:19092,OUTSIDE://localhost:${P1}
  broker-c:
    extends: broker-a
    ports: !override ["127.0.0.1:${P2}:9092/tcp"]
    environment:
      - KAFKA_NODE_ID=4
      - KAFKA_ADVERTISED_LISTENERS=INSIDE://broker-c:19092,OUTSIDE://localhost:${P2}
