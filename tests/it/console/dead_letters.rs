//! The pages of a dead-letter topic.

use serde_json::json;

use crate::support::Node;
use crate::support::cli::ok;
use crate::support::console::Console;

/// Creates `orders`, and `dlt` with a plain record at offset 0 and a dead letter for each origin.
fn node_with_dead_letters(origins: &[&str]) -> Node {
    let node = Node::start();
    ok(&node, &["topic", "create", "orders", "dlt"], b"");
    ok(&node, &["produce", "dlt"], b"plain\n");
    for origin in origins {
        let headers = [
            ("trace", "t1"),
            ("__connect.errors.topic", origin),
            ("__connect.errors.exception.class.name", "com.example.BadOrder"),
            ("__connect.errors.exception.stacktrace", "BadOrder: <b>\r\n\tat Shop.buy\u{202e}\n"),
        ];
        let headers = headers.map(|(name, value)| json!({ "name": name, "value": value }));
        let record = json!({ "key": "k", "value": "v", "headers": headers });
        ok(&node, &["produce", "dlt", "-J"], record.to_string().as_bytes());
    }
    node
}

#[test]
fn stack_trace_is_shown_as_lines() {
    let node = node_with_dead_letters(&["orders"]);
    let page = Console::start(&node).get("/topics/dlt/records/0/1");
    assert!(page.contains("<dd>BadOrder: &lt;b&gt;\n\tat Shop.buy\\u202e</dd>"), "{page}");
}

#[test]
fn list_has_the_error_of_each_dead_letter() {
    let node = node_with_dead_letters(&["orders"]);
    let events = Console::start(&node).get("/topics/dlt/scan").replace("\\\"", "\"");
    assert_eq!(events.matches("<summary").count(), 2, "{events}");
    assert_eq!(events.matches("class=\"failure\"").count(), 1, "{events}");
    assert!(events.contains("title=\"com.example.BadOrder\">BadOrder</code>"), "{events}");
}

#[test]
fn list_has_the_last_line_of_a_failed_command() {
    let node = node_with_dead_letters(&[]);
    ok(&node, &["produce", "orders"], b"book\n");
    let script = "echo trying >&2; echo '<b> is sold out' >&2; exit 3";
    let flags = ["-g", "g", "-e", "--retries=0", "--dead-letter=dlt", "--exec", script];
    ok(&node, &[&["consume", "orders"], &flags[..]].concat(), b"");
    let console = Console::start(&node);
    let events = console.get("/topics/dlt/scan").replace("\\\"", "\"");
    let cell = "title=\"exit status: 3: &lt;b&gt; is sold out\">&lt;b&gt; is sold out</code>";
    assert!(events.contains(cell), "{events}");
    let page = console.get("/topics/dlt/records/0/1");
    assert!(page.contains("<dd>trying\n&lt;b&gt; is sold out</dd>"), "{page}");
}

#[test]
fn record_page_redrives_only_its_record() {
    let node = node_with_dead_letters(&["orders"; 3]);
    let console = Console::start(&node);
    assert!(!console.get("/topics/dlt/records/0/0").contains("Redrive this record"));

    let page = console.get("/topics/dlt/records/0/2");
    let before = page.split_once("\">Redrive this record").unwrap().0;
    let query = before.rsplit_once('?').unwrap().1.replace("&amp;", "&");
    let preview = console.get(&format!("/topics/dlt/redrive?{query}"));
    assert!(preview.contains("Send 1 record<") && preview.contains("-o 2:3 -p 0"), "{preview}");
}

#[test]
fn later_records_do_not_move_a_redrive_that_counts_from_the_end() {
    for (range, expected) in [("from=-2", "c\nd\n"), ("from=-3&to=-1", "b\nc\n")] {
        let node = Node::start();
        ok(&node, &["topic", "create", "orders", "dlt"], b"");
        ok(&node, &["produce", "dlt"], b"a\nb\nc\nd\n");
        let console = Console::start(&node);
        let path = format!("/topics/dlt/redrive?target=orders&{range}");
        let preview = console.get(&format!("{path}&preview=on"));
        let fields = ["now", "records", "id", "start", "end"].map(|name| {
            let rest = preview.split_once(&format!("name=\"{name}\" value=\"")).unwrap().1;
            format!("{name}={}", rest.split_once('"').unwrap().0)
        });

        ok(&node, &["produce", "dlt"], b"late\n");
        let (_, response) = console.send("POST", &path, &fields.join("&"));
        assert!(response.contains("Sent 2 records"), "{range}: {response}");
        assert_eq!(ok(&node, &["consume", "orders", "-e"], b""), expected.as_bytes(), "{range}");
    }
}

#[test]
fn resend_defaults_to_the_original_topic_without_error_headers() {
    let node = node_with_dead_letters(&["orders", "__consumer_offsets", "not a topic"]);
    let console = Console::start(&node);
    for (offset, topic, has_error_headers) in
        [(0, "dlt", false), (1, "orders", false), (2, "dlt", true), (3, "dlt", true)]
    {
        let form = console.get(&format!("/topics/dlt/produce?partition=0&offset={offset}"));
        assert!(form.contains(&format!("name=\"topic\" value=\"{topic}\"")), "{offset}: {form}");
        assert_eq!(form.contains("__connect.errors."), has_error_headers, "{offset}: {form}");
        assert_eq!(form.contains("\ntrace</textarea>"), offset > 0, "{offset}: {form}");
    }
}
