//! Parses the error headers that Spring, Quarkus, Kafka Connect, Kafka Streams (KIP-1034), share
//! groups (KIP-1191) and `klog consume --dead-letter` add to a dead letter.

use crate::client::Header;

/// The prefixes of headers that describe a failure, and not the record.
const ERROR_PREFIXES: [&[u8]; 12] = [
    b"kafka_dlt-",
    b"__connect.errors.",
    b"__streams.errors.",
    b"__dlq.errors.",
    b"__klog.errors.",
    b"kafka_original-",
    b"kafka_exception-",
    b"kafka_key-exception-",
    b"kafka_deliveryAttempt",
    b"retry_topic-",
    b"springDeserializerException",
    b"deserialization-failure-",
];
/// The error headers of Spring Cloud Stream and Quarkus that [`field_of`] does not know.
/// Applications use their prefixes too.
const OTHER_ERROR_HEADERS: [&[u8]; 6] = [
    b"x-original-timestamp",
    b"x-original-timestamp-type",
    b"x-exception-message",
    b"x-exception-stacktrace",
    b"dead-letter-reason",
    b"dead-letter-cause",
];

/// The error headers of a record's last failure. The values are not validated.
#[derive(Clone, Copy, Debug, Default)]
pub struct ErrorHeaders<'a> {
    /// The framework that wrote the headers. `None` if the record has none that name an origin or
    /// an error.
    pub framework: Option<Framework>,
    pub topic: Option<&'a [u8]>,
    pub partition: Option<&'a [u8]>,
    pub offset: Option<&'a [u8]>,
    error: Option<&'a [u8]>,
    /// Spring wraps each exception of a listener in the same class, so the root cause is more
    /// specific.
    cause: Option<&'a [u8]>,
    /// The end of what the command of `klog consume --exec` wrote to stderr.
    pub stderr: Option<&'a [u8]>,
    /// The id of the original's cluster, if a copy by release 0.3.0 wrote the dead letter to another.
    pub cluster: Option<&'a [u8]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framework {
    Spring,
    /// Spring's `@RetryableTopic`, which has its own header names.
    SpringRetry,
    SpringCloudStream,
    /// SmallRye Reactive Messaging, which Quarkus uses.
    Quarkus,
    Connect,
    Streams,
    ShareGroup,
    /// `--dead-letter` of `klog consume` and `klog topic copy`.
    Klog,
}

enum Field {
    Topic,
    Partition,
    Offset,
    Error,
    Cause,
    Stderr,
    Cluster,
}

impl<'a> ErrorHeaders<'a> {
    /// Each failure appends its headers, so the last one of each name wins, and the framework that
    /// named a topic last. Only Quarkus puts its headers in front of the earlier ones.
    pub fn parse(headers: impl Iterator<Item = Header<'a>>) -> ErrorHeaders<'a> {
        let mut all = [ErrorHeaders::default(); 8];
        let mut last = None;
        for header in headers {
            let Some((framework, field)) = field_of(header.key) else { continue };
            if last.is_none() || matches!(field, Field::Topic) {
                last = Some(framework);
            }
            let found = &mut all[framework as usize];
            if matches!(field, Field::Topic) {
                // Not every failure adds these headers, so earlier ones would remain.
                found.stderr = None;
                found.cluster = None;
            }
            let slot = match field {
                Field::Topic => &mut found.topic,
                Field::Partition => &mut found.partition,
                Field::Offset => &mut found.offset,
                Field::Error => &mut found.error,
                Field::Cause => &mut found.cause,
                Field::Stderr => &mut found.stderr,
                Field::Cluster => &mut found.cluster,
            };
            if framework != Framework::Quarkus || slot.is_none() {
                *slot = header.value;
            }
        }
        last.map_or_else(ErrorHeaders::default, |framework| ErrorHeaders {
            framework: last,
            ..all[framework as usize]
        })
    }

    /// Returns the exception class, or else the reason. It is empty if the headers have neither.
    pub fn error(&self) -> &'a [u8] {
        self.cause.or(self.error).unwrap_or_default()
    }
}

fn field_of(name: &[u8]) -> Option<(Framework, Field)> {
    use Framework::{
        Connect, Klog, Quarkus, ShareGroup, Spring, SpringCloudStream, SpringRetry, Streams,
    };
    Some(match name {
        b"kafka_dlt-original-topic" => (Spring, Field::Topic),
        b"kafka_dlt-original-partition" => (Spring, Field::Partition),
        b"kafka_dlt-original-offset" => (Spring, Field::Offset),
        b"kafka_dlt-exception-fqcn" | b"kafka_dlt-key-exception-fqcn" => (Spring, Field::Error),
        b"kafka_dlt-exception-cause-fqcn" => (Spring, Field::Cause),
        b"kafka_original-topic" => (SpringRetry, Field::Topic),
        b"kafka_original-partition" => (SpringRetry, Field::Partition),
        b"kafka_original-offset" => (SpringRetry, Field::Offset),
        b"kafka_exception-fqcn" | b"kafka_key-exception-fqcn" => (SpringRetry, Field::Error),
        b"kafka_exception-cause-fqcn" => (SpringRetry, Field::Cause),
        b"x-original-topic" => (SpringCloudStream, Field::Topic),
        b"x-original-partition" => (SpringCloudStream, Field::Partition),
        b"x-original-offset" => (SpringCloudStream, Field::Offset),
        b"x-exception-fqcn" => (SpringCloudStream, Field::Error),
        b"dead-letter-topic" => (Quarkus, Field::Topic),
        b"dead-letter-partition" => (Quarkus, Field::Partition),
        b"dead-letter-offset" => (Quarkus, Field::Offset),
        b"dead-letter-exception-class-name" => (Quarkus, Field::Error),
        b"dead-letter-cause-class-name" => (Quarkus, Field::Cause),
        b"__connect.errors.topic" => (Connect, Field::Topic),
        b"__connect.errors.partition" => (Connect, Field::Partition),
        b"__connect.errors.offset" => (Connect, Field::Offset),
        b"__connect.errors.exception.class.name" => (Connect, Field::Error),
        b"__streams.errors.topic" => (Streams, Field::Topic),
        b"__streams.errors.partition" => (Streams, Field::Partition),
        b"__streams.errors.offset" => (Streams, Field::Offset),
        b"__streams.errors.exception" => (Streams, Field::Error),
        b"__dlq.errors.topic" => (ShareGroup, Field::Topic),
        b"__dlq.errors.partition" => (ShareGroup, Field::Partition),
        b"__dlq.errors.offset" => (ShareGroup, Field::Offset),
        b"__dlq.errors.message" => (ShareGroup, Field::Error),
        b"__klog.errors.topic" => (Klog, Field::Topic),
        b"__klog.errors.partition" => (Klog, Field::Partition),
        b"__klog.errors.offset" => (Klog, Field::Offset),
        b"__klog.errors.message" => (Klog, Field::Error),
        b"__klog.errors.stderr" => (Klog, Field::Stderr),
        b"__klog.errors.cluster" => (Klog, Field::Cluster),
        _ => return None,
    })
}

/// Returns whether a redrive removes the header.
pub fn is_error_header(name: &[u8]) -> bool {
    field_of(name).is_some()
        || OTHER_ERROR_HEADERS.contains(&name)
        || ERROR_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}
