//! The Rust examples that release b030bec2 was the first to document.

// examples/embedded.rs
mod example_1 {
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

// src/lib/client/admin/mod.rs
mod example_2 {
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

// src/lib/client/consumer/mod.rs
mod example_3 {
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

// src/lib/client/mod.rs
mod example_4 {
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

// src/lib/client/mod.rs
mod example_5 {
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

// src/lib/client/producer/mod.rs
mod example_6 {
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
