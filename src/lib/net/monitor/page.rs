//! Writes metrics in the Prometheus text format.

use std::fmt::{Display, Write};

/// A page in the Prometheus text format.
#[derive(Default)]
pub struct Page(pub String);

/// The values of one metric, each with its labels.
pub type Samples = Vec<(String, f64)>;

impl Page {
    /// Adds a metric of type `kind`, which is `gauge` or `counter`. A metric without samples is
    /// omitted.
    pub fn add(&mut self, name: &str, kind: &str, help: &str, samples: Samples) {
        if samples.is_empty() {
            return;
        }
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, value) in samples {
            self.sample(name, &labels, value);
        }
    }

    pub fn sample(&mut self, name: &str, labels: &str, value: impl Display) {
        let _ = match labels {
            "" => writeln!(self.0, "{name} {value}"),
            labels => writeln!(self.0, "{name}{{{labels}}} {value}"),
        };
    }

    pub fn gauge(&mut self, name: &str, help: &str, value: f64) {
        self.add(name, "gauge", help, vec![(String::new(), value)]);
    }

    /// Adds the process metrics.
    pub fn add_process(&mut self) {
        self.add(
            "klog_build_info",
            "gauge",
            "The running klog version.",
            vec![(format!("version=\"{}\"", env!("CARGO_PKG_VERSION")), 1.0)],
        );

        let memory = crate::os::sys::memory_use(None).unwrap_or_default();
        for (name, help, value) in [
            (
                "process_resident_memory_bytes",
                "Resident memory in bytes, including mapped log files.",
                memory.resident_bytes,
            ),
            (
                "klog_process_private_memory_bytes",
                "Resident anonymous memory in bytes.",
                memory.private_bytes,
            ),
            (
                "process_open_fds",
                "Number of open file descriptors.",
                crate::os::sys::descriptors_count().map(|count| count as u64),
            ),
        ] {
            if let Some(value) = value {
                self.gauge(name, help, value as f64);
            }
        }
    }
}

/// Escapes a label value.
pub fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_escaped() {
        let mut page = Page::default();
        page.add(
            "m",
            "gauge",
            "Help.",
            vec![(format!("g=\"{}\"", escaped("a\"b\\c\nd")), 1.5), (String::new(), 3.0)],
        );
        assert_eq!(page.0, "# HELP m Help.\n# TYPE m gauge\nm{g=\"a\\\"b\\\\c\\nd\"} 1.5\nm 3\n");
    }
}
