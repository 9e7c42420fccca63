//! The Rust examples that release c578cc45 was the first to document.

// docs/testing.md
mod example_1 {
    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        use klog::broker::{Server, ServerConfig};

        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: "data".into(),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        let bootstrap_servers = server.address().to_string();
        // Connect with any Kafka client.
        server.stop().await?;
        Ok(())
    }
}

// examples/embedded.rs
mod example_2 {
    //! Embeds a broker in a Rust program, on a free port, and uses it with a producer and a consumer.
    //!
    //!     cargo run --example embedded

    use std::error::Error;
    use std::ops::ControlFlow;
    use std::time::Duration;

    use klog::broker::{Server, ServerConfig};
    use klog::client::{
        Client, ClientConfig, Consumer, Event, NewRecord, NewTopic, Position, Producer,
    };
    use klog::types::{PartitionIndex, TopicName, TopicPartition};

    /// Starts a broker, produces three records and consumes them.
    #[tokio::main]
    pub async fn main() -> Result<(), Box<dyn Error>> {
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        println!("broker listening on {}", server.address());

        let client = Client::connect(ClientConfig::new(&server.address().to_string())).await?;
        let topic = TopicName::new("greetings")?;
        let new = NewTopic { name: topic.to_string(), partitions: Some(1), ..NewTopic::default() };
        for (_, outcome) in client.admin().create_topics(&[new], false).await? {
            outcome?;
        }

        // `send` waits for each acknowledgement. For throughput, use `push` with the delivery callback of `Producer::new`.
        let producer = Producer::new(&client, |_| {});
        let mut writer = producer.topic(&topic).await?;
        for word in ["hello", "from", "inside"] {
            let (partition, stored) = writer
                .send(&NewRecord { value: Some(word.as_bytes()), ..NewRecord::default() })
                .await?;
            println!(
                "{word} is in partition {partition} at offset {}",
                stored.base_offset.ok_or("no offset")?
            );
        }
        producer.close().await?;

        let mut consumer = Consumer::new(&client);
        let partition =
            TopicPartition { topic, partition: PartitionIndex::new(0).ok_or("no such partition")? };
        consumer.assign(&[(partition, Position::Earliest)]).await?;
        let mut words = Vec::new();
        while words.len() < 3 {
            match consumer.poll(Duration::from_secs(10)).await? {
                Some(Event::Records(fetched)) => {
                    let _: ControlFlow<()> = fetched.for_each(|record| {
                        words.push(
                            String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned(),
                        );
                        ControlFlow::Continue(())
                    })?;
                }
                Some(Event::Failed { error, .. }) => return Err(error.into()),
                Some(_) => {}
                None => return Err("no records received for 10 s".into()),
            }
        }
        println!("read: {}", words.join(" "));
        assert_eq!(words, ["hello", "from", "inside"]);

        server.stop().await?;
        Ok(())
    }
}

// src/lib/broker/config/mod.rs, after the upgrade step of 0.2.0
mod example_3 {
    fn example() -> Result<(), impl std::fmt::Debug> {
        use klog::broker::ServerConfig;
        use klog::types::HostPort;

        let mut config = ServerConfig {
            listen: "0.0.0.0:9092".into(),
            advertise: Some(HostPort { host: "broker.example.com".into(), port: 9092 }),
            data: "/var/lib/klog".into(),
            ..ServerConfig::default()
        };
        config.settings.insert("num.partitions".into(), "3".into());

        config.check_listeners()?;
        assert_eq!(config.listeners()[0].name, "PLAINTEXT");
        Ok::<(), klog::broker::ListenerError>(())
    }
}

// src/lib/broker/server/mod.rs
mod example_4 {
    use klog::broker::{Server, ServerConfig};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let data = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".into(),
            data: data.path().into(),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;

        // Any Kafka client can use this address as `bootstrap.servers`.
        assert_ne!(server.address().port(), 0);

        server.stop().await?;
        Ok(())
    }
}

// src/lib/client/admin/mod.rs, after the upgrade step of 0.2.0
mod example_5 {
    use klog::broker::{Server, ServerConfig};
    use klog::client::{Client, ClientConfig, NewTopic};
    use klog::types::TopicName;

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        let client = Client::connect(ClientConfig::new(&server.address().to_string())).await?;
        let admin = client.admin();

        let mut new_topic =
            NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };
        new_topic.configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
        for (_name, result) in admin.create_topics(&[new_topic], false).await? {
            result?;
        }
        let topic = client.wait_for_topic(&TopicName::new("orders")?, 3).await?;
        assert_eq!(topic.partitions.len(), 3);

        let configs = admin.topic_configs("orders").await?;
        assert!(configs.iter().any(
            |entry| entry.name == "cleanup.policy" && entry.value.as_deref() == Some("compact")
        ));
        server.stop().await?;
        Ok(())
    }
}

// src/lib/client/consumer/mod.rs, after the upgrade step of 0.2.0
mod example_6 {
    use std::ops::ControlFlow;
    use std::time::Duration;

    use klog::broker::{Server, ServerConfig};
    use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, Event};
    use klog::types::TopicName;

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        let mut config = ClientConfig::new(&server.address().to_string());
        config.set("group.id", "billing")?;
        let client = Client::connect(config).await?;
        let new_topic = klog::client::NewTopic {
            name: "orders".to_owned(),
            partitions: Some(1),
            ..Default::default()
        };
        client.admin().create_topics(&[new_topic], false).await?.remove(0).1?;
        client.wait_for_topic(&TopicName::new("orders")?, 1).await?;
        let producer = klog::client::Producer::new(&client, |_| {});
        let mut writer = producer.topic(&TopicName::new("orders")?).await?;
        writer
            .send(&klog::client::NewRecord {
                value: Some("hello".as_bytes()),
                ..Default::default()
            })
            .await?;
        producer.close().await?;
        let mut consumer = Consumer::new(&client);
        consumer.subscribe(&[TopicName::new("orders")?]).await?;

        let mut values = Vec::new();
        while values.is_empty() {
            match consumer.poll(Duration::from_secs(60)).await?.ok_or("timed out")? {
                Event::Records(fetched) => {
                    let _: ControlFlow<()> = fetched.for_each(|record| {
                        values.push(
                            String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned(),
                        );
                        ControlFlow::Continue(())
                    })?;
                    consumer
                        .commit(&[(
                            fetched.tp().clone(),
                            CommittedOffset::at(fetched.next_offset()),
                        )])
                        .await?;
                }
                Event::Failed { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
        assert_eq!(values, ["hello"]);

        consumer.close().await?;
        server.stop().await?;
        Ok(())
    }
}

// src/lib/client/consumer/share/mod.rs
mod example_7 {
    use std::ops::ControlFlow;
    use std::time::Duration;

    use klog::client::{AcknowledgeType, Client, ShareConsumer, ShareEvent};
    use klog::types::TopicName;

    async fn work(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
        let mut consumer =
            ShareConsumer::join(client, "workers", &[TopicName::new("jobs")?]).await?;
        while let Some(event) = consumer.poll(10, Duration::from_secs(30)).await? {
            let ShareEvent::Records(records) = event else { continue };
            let _ = records.for_each(|record, delivery| {
                println!("job {:?}, attempt {}", record.value, delivery.count());
                consumer.acknowledge(&[delivery], AcknowledgeType::Accept);
                ControlFlow::<()>::Continue(())
            })?;
        }
        consumer.close().await?;
        Ok(())
    }
}

// src/lib/client/mod.rs
mod example_8 {
    use klog::broker::{Server, ServerConfig};
    use klog::client::{Client, ClientConfig};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        // Start an embedded broker on a free port.
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;

        let mut config = ClientConfig::new(&server.address().to_string());
        config.set("client.id", "example")?;
        let client = Client::connect(config).await?;
        assert_eq!(client.cluster().brokers.len(), 1);

        server.stop().await?;
        Ok(())
    }
}

// src/lib/client/producer/mod.rs, after the upgrade step of 0.2.0
mod example_9 {
    use klog::broker::{Server, ServerConfig};
    use klog::client::{Client, ClientConfig, NewRecord, Producer};
    use klog::types::{Offset, TopicName};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        let client = Client::connect(ClientConfig::new(&server.address().to_string())).await?;
        let new_topic = klog::client::NewTopic {
            name: "orders".to_owned(),
            partitions: Some(1),
            ..Default::default()
        };
        client.admin().create_topics(&[new_topic], false).await?.remove(0).1?;
        client.wait_for_topic(&TopicName::new("orders")?, 1).await?;
        let producer = Producer::new(&client, |report| {
            if let Err(error) = report.outcome() {
                eprintln!("{} records failed: {error}", report.records_count());
            }
        });
        let mut writer = producer.topic(&TopicName::new("orders")?).await?;

        // `push` only buffers the record. Its result goes to the callback.
        writer.push(&NewRecord { value: Some("first".as_bytes()), ..NewRecord::default() }, 1)?;
        // `send` waits for the acknowledgement.
        let (_partition, stored) = writer
            .send(&NewRecord { value: Some("second".as_bytes()), ..NewRecord::default() })
            .await?;
        assert_eq!(stored.base_offset, Offset::new(1));

        producer.close().await?;
        server.stop().await?;
        Ok(())
    }
}
