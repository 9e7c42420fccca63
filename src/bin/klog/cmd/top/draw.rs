//! Draws the live view of `klog top`.

use klog::internal::tools::admin::lag::TotalLag;
use klog::internal::types::visible;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Text};

use super::dashboard::{Dashboard, GROUP_HEADERS, NODE_HEADERS, TOPIC_HEADERS};
use super::view::{Focus, HELP, View};
use crate::cmd::screen::table::{NameTable, Scroll};
use crate::cmd::screen::text::{elide, truncate};
use crate::cmd::screen::{take_bottom, take_top};
use crate::cmd::topic::replica_rows;

const AWAITING_TOPIC: &str = "there is no topic yet: its replicas are shown once there is one";

pub fn draw(frame: &mut Frame<'_>, dashboard: &Dashboard, view: &View) {
    let mut area = frame.area();
    if view.shows_help {
        frame.render_widget(Text::from(HELP), area);
        return;
    }
    let width = usize::from(area.width);
    let title = Line::styled(elide(&visible(&dashboard.title), width), Style::new().bold());
    frame.render_widget(title, take_top(&mut area, 2));
    frame.render_widget(
        Line::styled(key_help(view, width), Style::new().dim()),
        take_bottom(&mut area, 1),
    );

    let awaited = if view.awaits_topic { AWAITING_TOPIC } else { "" };
    let messages: Vec<&str> = [view.message.as_str(), awaited]
        .into_iter()
        .chain(dashboard.problems.iter().map(String::as_str))
        .filter(|message| !message.is_empty())
        .collect();
    let messages = truncate(&visible(&messages.join("; ")), width);
    frame.render_widget(Line::from(messages), take_bottom(&mut area, 1));
    draw_tables(frame, area, dashboard, view);
}

fn draw_tables(frame: &mut Frame<'_>, mut area: Rect, dashboard: &Dashboard, view: &View) {
    let nodes_area = take_top(&mut area, dashboard.nodes.len() + 2);
    // Topics get two thirds of what the nodes leave.
    let groups_height = match view.replicas_of {
        Some(_) => (view.replicas.len() + 2).min(usize::from(area.height) * 3 / 4),
        None if dashboard.groups.is_empty() => 0,
        None => (usize::from(area.height) + 1) / 3,
    };
    let groups_area = take_bottom(&mut area, groups_height);

    let plain = Style::new();
    let header_style = |table| if view.focus == table { plain.bold() } else { plain.dim() };
    let health_style = |is_healthy: bool| if is_healthy { plain } else { plain.red() };
    let lag_style = |lag: TotalLag| {
        if lag.is_partial || lag.counted > Some(0) { plain.yellow() } else { plain }
    };

    let rows = dashboard.nodes.iter().map(|node| (node.cells(), health_style(node.is_healthy)));
    let nodes = NameTable {
        headers: NODE_HEADERS,
        header_style: plain.dim(),
        rows: rows.collect(),
        selected: if view.has_node_actions { view.selected_node } else { None },
        scroll: &Scroll::default(),
    };
    nodes.draw(frame, nodes_area);

    let rows = view
        .shown_topics(dashboard)
        .map(|topic| (topic.cells(), health_style(topic.in_sync.0 == topic.in_sync.1)));
    let topics = NameTable {
        headers: TOPIC_HEADERS,
        header_style: header_style(Focus::Topics),
        rows: rows.collect(),
        selected: view.selected_topic(dashboard).map(|(index, _)| index),
        scroll: &view.topics,
    };
    topics.draw(frame, area);

    if view.replicas_of.is_some() {
        let replicas = NameTable {
            headers: replica_rows::HEADERS,
            header_style: header_style(Focus::Groups),
            rows: view.replicas.iter().map(|cells| (cells.clone(), plain)).collect(),
            selected: None,
            scroll: &view.groups,
        };
        replicas.draw(frame, groups_area);
        return;
    }

    let rows = dashboard
        .groups
        .iter()
        .filter(|group| view.shows(&group.name))
        .map(|group| (group.cells(), lag_style(group.sample.lag)));
    let groups = NameTable {
        headers: GROUP_HEADERS,
        header_style: header_style(Focus::Groups),
        rows: rows.collect(),
        selected: None,
        scroll: &view.groups,
    };
    groups.draw(frame, groups_area);
}

fn key_help(view: &View, width: usize) -> String {
    let filter = visible(&view.filter);
    if view.is_editing_filter {
        return format!("/{filter}_  Enter confirm  Esc clear");
    }
    if !filter.is_empty() {
        return format!("filter: {filter}  Esc clear  ? help  q quit");
    }
    let mut keys = match view.active_table() {
        Focus::Nodes => {
            "↑ ↓ node  k kill  s start  p pause  r resume  v replicas  t topics  / filter"
        }
        Focus::Topics => "↑ ↓ topic  Enter browse  v replicas  g groups  / filter",
        Focus::Groups => "↑ ↓ scroll  v replicas  t topics  / filter",
    };
    // The help page has the keys that do not fit.
    loop {
        let line = format!("{keys}  ? help  q quit");
        match keys.rsplit_once("  ") {
            Some((fewer, _)) if line.chars().count() > width => keys = fewer,
            Some(_) | None => return line,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use crossterm::event::KeyCode;
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;

    use super::super::dashboard::tests::{sample, topic};
    use super::*;
    use crate::cmd::screen::Input;

    fn lines(dashboard: &Dashboard, view: &View, width: u16, height: u16) -> Vec<String> {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        let frame = terminal.draw(|frame| draw(frame, dashboard, view)).unwrap();
        let text = |row: &[ratatui::buffer::Cell]| {
            row.iter().map(|cell| cell.symbol()).collect::<String>().trim_end().to_owned()
        };
        frame.buffer.content.chunks(width.into()).map(text).collect()
    }

    #[test]
    fn draws_all_tables() {
        let before = sample(1, vec![topic("orders", 100, 1000, &[1, 2])], &[("billing", 60, 40)]);
        let now = sample(2, vec![topic("orders", 110, 3048, &[1])], &[("billing", 50, 60)]);
        let view = View {
            has_node_actions: true,
            message: "node 2 was killed".to_owned(),
            ..View::default()
        };
        let shown = lines(&Dashboard::new(Some(&before), &now), &view, 100, 16);
        let expected = [
            "2 brokers  1 partition, 0 under-replicated  10 records/s  2.0 KiB/s",
            "",
            "NODE  STATE  ROLE        LEADER OF  IN SYNC  MEMORY  DISK  ADDRESS",
            "1     known  -           1          1/1      -       -     h:1",
            "2     known  controller  0          0/0      -       -     h:2",
            "",
            "TOPIC   PARTITIONS  IN SYNC  RECORDS  RECORDS/S  SIZE     BYTES/S    LEADERS",
            "orders  1           1/2      110      10         3.0 KiB  2.0 KiB/s  1",
        ];
        assert_eq!(shown[..8], expected);
        assert_eq!(shown[12], "billing  Stable  1        50   20      1m1s");
        assert_eq!(shown[14], "node 2 was killed");
        assert!(shown[15].ends_with("q quit"));
    }

    #[test]
    fn replicas_wait_for_the_first_topic() {
        let press_v = |view: &mut View, dashboard: &Dashboard| {
            view.handle(&Input::Key(KeyCode::Char('v')), dashboard);
        };
        let empty = Dashboard::default();
        let mut view = View { has_node_actions: true, ..View::default() };
        press_v(&mut view, &empty);
        view.update(&empty);
        let shown = lines(&empty, &view, 80, 16);
        assert_eq!(shown[14], AWAITING_TOPIC);
        assert!(shown[15].ends_with("v replicas  ? help  q quit"), "{shown:#?}");

        let dashboard = Dashboard::new(None, &sample(1, vec![topic("orders", 1, 1, &[1])], &[]));
        let mut cancelled = view.clone();
        press_v(&mut cancelled, &empty);
        cancelled.update(&dashboard);
        assert_eq!(cancelled.replicas_of, None);

        for _ in 0..2 {
            view.update(&dashboard);
            assert_eq!(view.replicas_of.as_deref(), Some("orders"));
        }
        assert_eq!(lines(&dashboard, &view, 80, 16)[14], "");
    }

    #[test]
    fn action_message_does_not_hide_problems() {
        let view = View { message: "node 2 was killed".to_owned(), ..View::default() };
        let mut dashboard = Dashboard::default();
        dashboard.problems.push("no broker answers".to_owned());
        assert_eq!(lines(&dashboard, &view, 100, 16)[14], "node 2 was killed; no broker answers");
    }

    #[test]
    fn truncation_is_always_visible() {
        let topics = (1..=9).map(|number| {
            topic(
                &format!("com.example.payments.settlement.events.v{number}"),
                1_234_567,
                1,
                &[1, 2],
            )
        });
        let dashboard =
            Dashboard::new(None, &sample(1, topics.collect(), &[("注文処理グループ", 1, 1)]));
        for width in 20..140 {
            let shown = lines(&dashboard, &View::default(), width, 17);
            let has = |words: &str| shown.iter().any(|line| line.contains(words));
            assert!(
                has(".v1") && has(".v2") && has("… and 5 more") && has("123") == has("1234567"),
                "{shown:#?}"
            );
            assert!(
                has("注") && has("プ") && (width < 80 || has("1234567") && has("理")),
                "{shown:#?}"
            );
        }
    }

    #[test]
    fn small_screen_shows_what_fits() {
        let topics = (0..50).map(|number| topic(&format!("t{number:02}"), 1, 1, &[1, 2])).collect();
        let dashboard = Dashboard::new(None, &sample(1, topics, &[("g", 1, 1)]));
        for (width, height) in [(1, 1), (20, 3), (40, 10), (300, 100)] {
            let shown = lines(&dashboard, &View::default(), width, height);
            assert!(height == 1 || shown[usize::from(height) - 1].starts_with('↑'), "{shown:#?}");
            assert_eq!(shown.iter().any(|line| line.starts_with("t49")), height == 100);
        }
    }
}
