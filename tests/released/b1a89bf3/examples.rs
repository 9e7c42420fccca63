//! The Rust examples that release b1a89bf3 was the first to document.

// examples/embedded.rs
mod example_1 {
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

// src/lib/README.md
mod example_2 {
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

// src/lib/README.md
mod example_3 {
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

// src/lib/client/consumer/fetched.rs
mod example_4 {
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

// src/lib/client/consumer/mod.rs
mod example_5 {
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

// src/lib/client/mod.rs
mod example_6 {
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
