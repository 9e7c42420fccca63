version: "2"
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka:2.13-2.8.1
    ports:
      - ${P0}:9092
    environment:
      HOSTNAME_COMMAND: touch ran
      KAFKA_ADVERTISED_HOST_NAME: broker.example
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CREATE_TOPICS: "orders:2:3,state:1:1:compact"
