//! The Rust examples that the releases documented, each once. `examples.py` adds a release.
//!
//! - fe1c0d79
//! - c578cc45
//! - bfab8188
//! - b030bec2
//! - b1a89bf3
//! - 51c42ca5

// docs/testing.md in c578cc45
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

// src/lib/broker/config/mod.rs in c578cc45, after the upgrade step of 0.2.0
mod example_2 {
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

// src/lib/broker/server/mod.rs in c578cc45
mod example_3 {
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

// src/lib/client/consumer/share/mod.rs in c578cc45
mod example_4 {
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

// src/lib/client/mod.rs in c578cc45
mod example_5 {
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

// src/lib/README.md in bfab8188
mod example_6 {
    use klog::broker::{Server, ServerConfig};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let directory = tempfile::tempdir()?;
        let config = ServerConfig {
            listen: "127.0.0.1:0".to_owned(),
            data: directory.path().join("data"),
            ..ServerConfig::default()
        };
        let server = Server::start(config).await?;
        println!("bootstrap.servers={}", server.address()); // for any Kafka client
        server.stop().await?;
        Ok(())
    }
}

// src/lib/README.md in bfab8188
mod example_7 {
    use klog::client::{Client, ClientConfig, NewTopic};

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let client = Client::connect(ClientConfig::new("localhost:9092")).await?;
        let orders =
            NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };
        let validate_only = false;
        for (_topic, result) in client.admin().create_topics(&[orders], validate_only).await? {
            result?;
        }
        Ok(())
    }
}

// src/lib/README.md in bfab8188
mod example_8 {
    use klog::client::{NewRecord, Producer};
    use klog::types::TopicName;

    async fn produce(client: klog::client::Client) -> Result<(), Box<dyn std::error::Error>> {
        let producer = Producer::new(&client, |_delivery| {});
        let mut orders = producer.topic(&TopicName::new("orders")?).await?;
        let record =
            NewRecord { key: Some(b"alice"), value: Some(b"lamp"), ..NewRecord::default() };
        let (partition, stored) = orders.send(&record).await?;
        println!("partition {partition}, offset {:?}", stored.base_offset);
        producer.close().await?;
        Ok(())
    }
}

// src/lib/README.md in bfab8188
mod example_9 {
    use std::ops::ControlFlow;
    use std::time::Duration;

    use klog::client::{Consumer, Event, Position};
    use klog::types::{PartitionIndex, TopicName, TopicPartition};

    async fn consume(client: klog::client::Client) -> Result<(), Box<dyn std::error::Error>> {
        let partition = TopicPartition {
            topic: TopicName::new("orders")?,
            partition: PartitionIndex::new(0).ok_or("negative partition")?,
        };
        let mut consumer = Consumer::new(&client);
        consumer.assign(&[(partition, Position::Earliest)]).await?;
        while let Some(event) = consumer.poll(Duration::from_secs(5)).await? {
            match event {
                Event::Records(records) => {
                    let _: ControlFlow<()> = records.for_each(|record| {
                        println!("{}", String::from_utf8_lossy(record.value.unwrap_or_default()));
                        ControlFlow::Continue(())
                    })?;
                }
                Event::Failed { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
        Ok(())
    }
}

// src/lib/README.md in bfab8188
mod example_10 {
    use klog::cluster::TemporaryCluster;
    use klog::types::BrokerId;

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let temporary = TemporaryCluster::new()?;
        let mut cluster =
            temporary.plan("/usr/local/bin/klog".into(), 3, Default::default()).up().await?.cluster;
        println!("bootstrap.servers={}", cluster.state().brokers());
        cluster.kill(BrokerId::new(2).ok_or("negative id")?)?;
        Ok(())
    }
}

// src/lib/client/mod.rs in bfab8188
mod example_11 {
    use klog::client::{Client, ClientConfig, NewRecord, Producer};
    use klog::types::TopicName;

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let client = Client::connect(ClientConfig::new("localhost:9092")).await?;
        let producer = Producer::transactional(&client, "checkout-1", |_report| {}).await?;
        let mut orders = producer.topic(&TopicName::new("orders")?).await?;
        let mut payments = producer.topic(&TopicName::new("payments")?).await?;

        producer.begin().await?;
        orders.push(&NewRecord { value: Some("order 7".as_bytes()), ..NewRecord::default() }, 0)?;
        payments
            .push(&NewRecord { value: Some("payment 7".as_bytes()), ..NewRecord::default() }, 0)?;
        producer.commit().await?;
        producer.close().await?;
        Ok(())
    }
}

// src/lib/client/mod.rs in bfab8188
mod example_12 {
    use klog::client::{Client, ClientConfig, NewTopic};

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let admin = Client::connect(ClientConfig::new("localhost:9092")).await?.admin();
        let topic =
            NewTopic { name: "orders".to_owned(), partitions: Some(3), ..NewTopic::default() };

        // The request can fail as a whole, and each topic has its own result.
        for (name, result) in admin.create_topics(&[topic], false).await? {
            if let Err(error) = result {
                eprintln!("cannot create {name}: {error}");
            }
        }
        Ok(())
    }
}

// src/lib/client/options.rs in bfab8188, after the upgrade step of 0.2.0
mod example_13 {
    use klog::client::ClientConfig;

    fn main() -> Result<(), Box<dyn std::error::Error>> {
        let mut config =
            ClientConfig::new("SASL_SSL://b-1.demo.kafka.eu-west-1.amazonaws.com:9098");
        config.set("sasl.mechanism", "AWS_MSK_IAM")?;
        config.set("proxy.url", "socks5://127.0.0.1:1080")?;
        Ok(())
    }
}

// src/lib/cluster/mod.rs in bfab8188
mod example_14 {
    use std::collections::BTreeMap;
    use std::path::PathBuf;

    use klog::client::{Client, Topics};
    use klog::cluster::TemporaryCluster;

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let temporary = TemporaryCluster::new()?;
        let plan = temporary.plan(PathBuf::from("/usr/local/bin/klog"), 3, BTreeMap::new());
        let mut cluster = plan.up().await?.cluster;

        let state = cluster.state();
        let client = Client::connect(state.client_config(&state.brokers())).await?;
        assert_eq!(client.metadata(Topics::All).await?.brokers.len(), 3);

        let first = state.ids()[0];
        cluster.kill(first)?;

        // Kills the remaining nodes and deletes their data.
        drop(temporary);
        Ok(())
    }
}

// examples/embedded.rs in b030bec2
mod example_15 {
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

        // `send` waits for each acknowledgement. For throughput, use `push` with the delivery callback
        // of `Producer::new`.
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

// src/lib/client/admin/mod.rs in b030bec2
mod example_16 {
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
        let policy = configs.iter().find(|entry| entry.name == "cleanup.policy");
        assert_eq!(policy.and_then(|entry| entry.value.as_deref()), Some("compact"));
        server.stop().await?;
        Ok(())
    }
}

// src/lib/client/consumer/mod.rs in b030bec2
mod example_17 {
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
        let record =
            klog::client::NewRecord { value: Some("hello".as_bytes()), ..Default::default() };
        writer.send(&record).await?;
        producer.close().await?;
        let mut consumer = Consumer::new(&client);
        consumer.subscribe(&[TopicName::new("orders")?]).await?;

        let mut values = Vec::new();
        while values.is_empty() {
            match consumer.poll(Duration::from_secs(60)).await?.ok_or("timed out")? {
                Event::Records(fetched) => {
                    let _: ControlFlow<()> = fetched.for_each(|record| {
                        let value = record.value.unwrap_or_default();
                        values.push(String::from_utf8_lossy(value).into_owned());
                        ControlFlow::Continue(())
                    })?;
                    let offset = CommittedOffset::at(fetched.next_offset());
                    consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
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

// src/lib/client/mod.rs in b030bec2
mod example_18 {
    use klog::client::{Client, ClientConfig, NewRecord, Producer};
    use klog::types::TopicName;

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let client = Client::connect(ClientConfig::new("localhost:9092")).await?;
        let producer = Producer::new(&client, |_report| {});
        let mut writer = producer.topic(&TopicName::new("orders")?).await?;

        // `send` waits for the acknowledgement. For throughput, use `push` and check the reports.
        let record = NewRecord { value: Some("hello".as_bytes()), ..NewRecord::default() };
        let (partition, stored) = writer.send(&record).await?;
        println!("partition {partition}, offset {:?}", stored.base_offset);
        producer.close().await?;
        Ok(())
    }
}

// src/lib/client/mod.rs in b030bec2
mod example_19 {
    use std::ops::ControlFlow;
    use std::time::Duration;

    use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, Event};
    use klog::types::TopicName;

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let mut config = ClientConfig::new("localhost:9092");
        config.set("group.id", "billing")?;
        let mut consumer = Consumer::new(&Client::connect(config).await?);
        consumer.subscribe(&[TopicName::new("orders")?]).await?;

        // Stops after a minute without events.
        while let Some(event) = consumer.poll(Duration::from_secs(60)).await? {
            match event {
                Event::Records(fetched) => {
                    let _: ControlFlow<()> = fetched.for_each(|record| {
                        println!("{}", String::from_utf8_lossy(record.value.unwrap_or_default()));
                        ControlFlow::Continue(())
                    })?;
                    let offset = CommittedOffset::at(fetched.next_offset());
                    consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
                }
                Event::Failed { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
        consumer.close().await?;
        Ok(())
    }
}

// src/lib/client/producer/mod.rs in b030bec2
mod example_20 {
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
        let record = NewRecord { value: Some("second".as_bytes()), ..NewRecord::default() };
        let (_partition, stored) = writer.send(&record).await?;
        assert_eq!(stored.base_offset, Offset::new(1));

        producer.close().await?;
        server.stop().await?;
        Ok(())
    }
}

// examples/embedded.rs in b1a89bf3
mod example_21 {
    //! Embeds a broker in a Rust program, on a free port, and uses it with a producer and a consumer.
    //!
    //!     cargo run --example embedded

    use std::error::Error;
    use std::time::Duration;

    use klog::broker::{Server, ServerConfig};
    use klog::client::{
        Client, ClientConfig, Consumer, Event, NewRecord, NewTopic, Position, Producer,
    };
    use klog::types::{TopicName, TopicPartition};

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

        // `send` waits for each acknowledgement. For throughput, use `push` with the delivery callback
        // of `Producer::new`.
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
        consumer.assign(&[(TopicPartition::new(topic, 0), Position::Earliest)]).await?;
        let mut words = Vec::new();
        while words.len() < 3 {
            match consumer.poll(Duration::from_secs(10)).await? {
                Some(Event::Records(fetched)) => {
                    for batch in fetched.batches() {
                        for record in batch?.records() {
                            let value = record?.value.unwrap_or_default();
                            words.push(String::from_utf8_lossy(value).into_owned());
                        }
                    }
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

// src/lib/README.md in b1a89bf3
mod example_22 {
    use std::time::Duration;

    use klog::client::{Consumer, Event, Position};
    use klog::types::{TopicName, TopicPartition};

    async fn consume(client: klog::client::Client) -> Result<(), Box<dyn std::error::Error>> {
        let partition = TopicPartition::new(TopicName::new("orders")?, 0);
        let mut consumer = Consumer::new(&client);
        consumer.assign(&[(partition, Position::Earliest)]).await?;
        while let Some(event) = consumer.poll(Duration::from_secs(5)).await? {
            match event {
                Event::Records(fetched) => {
                    for batch in fetched.batches() {
                        for record in batch?.records() {
                            let value = record?.value.unwrap_or_default();
                            println!("{}", String::from_utf8_lossy(value));
                        }
                    }
                }
                Event::Failed { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
        Ok(())
    }
}

// src/lib/README.md in b1a89bf3
mod example_23 {
    use klog::cluster::TemporaryCluster;
    use klog::types::BrokerId;

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let temporary = TemporaryCluster::new()?;
        let mut cluster =
            temporary.plan("/usr/local/bin/klog".into(), 3, Default::default()).up().await?.cluster;
        println!("bootstrap.servers={}", cluster.state().brokers());
        cluster.kill(BrokerId::from(2))?;
        Ok(())
    }
}

// src/lib/client/consumer/fetched.rs in b1a89bf3
mod example_24 {
    fn print(fetched: klog::client::Fetched) -> Result<(), klog::client::ClientError> {
        for batch in fetched.batches() {
            for record in batch?.records() {
                let record = record?;
                println!("{}: {:?}", record.offset, record.value);
            }
        }
        Ok(())
    }
}

// src/lib/client/consumer/mod.rs in b1a89bf3
mod example_25 {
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
        let record =
            klog::client::NewRecord { value: Some("hello".as_bytes()), ..Default::default() };
        writer.send(&record).await?;
        producer.close().await?;
        let mut consumer = Consumer::new(&client);
        consumer.subscribe(&[TopicName::new("orders")?]).await?;

        let mut values = Vec::new();
        while values.is_empty() {
            match consumer.poll(Duration::from_secs(60)).await?.ok_or("timed out")? {
                Event::Records(fetched) => {
                    for batch in fetched.batches() {
                        for record in batch?.records() {
                            let value = record?.value.unwrap_or_default();
                            values.push(String::from_utf8_lossy(value).into_owned());
                        }
                    }
                    let offset = CommittedOffset::at(fetched.next_offset());
                    consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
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

// src/lib/client/mod.rs in b1a89bf3
mod example_26 {
    use std::time::Duration;

    use klog::client::{Client, ClientConfig, CommittedOffset, Consumer, Event};
    use klog::types::TopicName;

    async fn example() -> Result<(), Box<dyn std::error::Error>> {
        let mut config = ClientConfig::new("localhost:9092");
        config.set("group.id", "billing")?;
        let mut consumer = Consumer::new(&Client::connect(config).await?);
        consumer.subscribe(&[TopicName::new("orders")?]).await?;

        // Stops after a minute without events.
        while let Some(event) = consumer.poll(Duration::from_secs(60)).await? {
            match event {
                Event::Records(fetched) => {
                    for batch in fetched.batches() {
                        for record in batch?.records() {
                            let value = record?.value.unwrap_or_default();
                            println!("{}", String::from_utf8_lossy(value));
                        }
                    }
                    let offset = CommittedOffset::at(fetched.next_offset());
                    consumer.commit(&[(fetched.tp().clone(), offset)]).await?;
                }
                Event::Failed { error, .. } => return Err(error.into()),
                _ => {}
            }
        }
        consumer.close().await?;
        Ok(())
    }
}
