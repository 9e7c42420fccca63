//! Partitions and checks the records of a topic.
