//! A record that owns its bytes.

use crate::records::record::{HeaderView, RecordView};

/// A copy of a record that outlives its fetch response.
pub struct OwnedRecord {
    metadata: RecordView<'static>,
    topic: String,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl OwnedRecord {
    pub fn of(view: &RecordView<'_>) -> OwnedRecord {
        OwnedRecord {
            metadata: RecordView { topic: "", key: None, value: None, headers: &[], ..*view },
            topic: view.topic.to_owned(),
            key: view.key.map(<[u8]>::to_vec),
            value: view.value.map(<[u8]>::to_vec),
            headers: view
                .headers
                .iter()
                .map(|header| (header.name.to_vec(), header.value.map(<[u8]>::to_vec)))
                .collect(),
        }
    }

    pub fn headers(&self) -> Vec<HeaderView<'_>> {
        self.headers
            .iter()
            .map(|(name, value)| HeaderView { name, value: value.as_deref() })
            .collect()
    }

    pub fn view<'a>(&'a self, headers: &'a [HeaderView<'a>]) -> RecordView<'a> {
        RecordView {
            topic: &self.topic,
            key: self.key.as_deref(),
            value: self.value.as_deref(),
            headers,
            ..self.metadata
        }
    }
}
