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
