services:
  kafka:
    image: confluentinc/cp-kafka:7.6.0
    ports: ["${P0}:${P0}", "${P1}:${P1}"]
    volumes:
      - ./secrets:/etc/kafka/secrets:ro
      - {type: bind, source: ./jaas.conf, target: /etc/kafka/jaas.conf}
    environment:
      KAFKA_ADVERTISED_LISTENERS: SASL_SSL://localhost:${P0},SASL_PLAINTEXT://localhost:${P1}
      KAFKA_SASL_ENABLED_MECHANISMS: ${MECHANISMS:-PLAIN,SCRAM-SHA-512}
      KAFKA_OPTS: -Djava.security.auth.login.config=/etc/kafka/jaas.conf
      KAFKA_SSL_KEYSTORE_FILENAME: ${KEYSTORE:-localhost.jks}
      KAFKA_SSL_KEYSTORE_CREDENTIALS: store
      KAFKA_SSL_KEY_CREDENTIALS: key
      KAFKA_AUTHORIZER_CLASS_NAME: ${AUTHORIZER:-kafka.security.authorizer.AclAuthorizer}
      KAFKA_SUPER_USERS: User:alice;User:bob
  users:
    image: confluentinc/cp-kafka:7.6.0
    command: kafka-configs --alter --add-config SCRAM-SHA-512=[password=s3cret2] --entity-type users --entity-name bob
  acls:
    image: confluentinc/cp-kafka:7.6.0
    profiles: [acls]
    command: kafka-acls --add --deny-principal User:eve --topic orders
