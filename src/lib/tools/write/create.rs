//! Creates a topic that keeps the records of another one.
