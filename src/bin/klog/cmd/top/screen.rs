//! Draws `klog top`, and restores the terminal however the command ends.

use std::io::{self, Write as _};

use crossterm::event::{DisableBracketedPaste, EnableBracketedPaste};
use crossterm::style::{ContentStyle as Style, PrintStyledContent, Stylize as _};
use crossterm::terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{cursor, execute, queue};
use klog::toolkit::lag::TotalLag;
use klog::types::visible;
use nix::sys::termios::{FlushArg, tcflush};
use unicode_width::UnicodeWidthStr as _;

use super::dashboard::{Dashboard, GROUP_HEADERS, NODE_HEADERS, TOPIC_HEADERS};
use super::view::{Focus, HELP, Scroll, View};

/// The cells between two columns.
const SPACING: usize = 2;

/// One row of the screen.
type Line = (String, Style);

/// The terminal in raw mode on its alternate screen. Dropping it restores the terminal, and so does
/// a panic before it prints.
pub struct Screen {
    /// The terminal's columns and rows at the last draw.
    size: (u16, u16),
    shown: Vec<Line>,
}

/// The state that the user's keys control.
#[derive(Clone, Debug, Default)]
pub struct UiState {
    /// The selected row of the node table. There is none at first, so that keys meant for the shell
    /// cannot act on a node.
    pub selected: Option<usize>,
    /// True for a local cluster.
    pub has_node_actions: bool,
    /// The progress or result of the last action.
    pub message: String,
    pub view: View,
}

impl Screen {
    pub fn open() -> io::Result<Screen> {
        let print_panic = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore_terminal();
            print_panic(panic);
        }));
        terminal::enable_raw_mode()?;
        let screen = Screen { size: (0, 0), shown: Vec::new() };
        // Without bracketed paste, accidentally pasted text would act as keys and could kill nodes.
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide, EnableBracketedPaste)?;
        // Discard type-ahead for the same reason.
        let _ = tcflush(io::stdout(), FlushArg::TCIFLUSH);
        Ok(screen)
    }

    /// Draws the dashboard. Only changed lines are written.
    pub fn draw(&mut self, dashboard: &Dashboard, ui: &UiState) -> io::Result<()> {
        let size = terminal::size()?;
        if self.size != size {
            self.size = size;
            self.shown.clear();
        }

        let lines = render(dashboard, ui, usize::from(size.0), usize::from(size.1));
        let mut changes = Vec::new();
        for ((text, style), row) in lines.iter().zip(0..) {
            if self.shown.get(usize::from(row)) != lines.get(usize::from(row)) {
                queue!(
                    changes,
                    cursor::MoveTo(0, row),
                    Clear(ClearType::UntilNewLine),
                    PrintStyledContent(style.apply(text))
                )?;
            }
        }
        self.shown = lines;
        io::stdout().write_all(&changes)?;
        io::stdout().flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        restore_terminal();
    }
}

fn restore_terminal() {
    // Errors mean that the terminal is gone, so there is nothing to restore.
    if terminal::is_raw_mode_enabled().unwrap_or(true) {
        let _ = execute!(io::stdout(), DisableBracketedPaste, cursor::Show, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

/// Returns exactly `height` lines of at most `width` cells.
fn render(dashboard: &Dashboard, ui: &UiState, width: usize, height: usize) -> Vec<Line> {
    let mut lines = if ui.view.shows_help {
        HELP.lines().map(|line| (line.to_owned(), Style::new())).collect()
    } else {
        dashboard_lines(dashboard, ui, width, height)
    };
    lines.resize(height, Line::default());
    lines.into_iter().map(|(text, style)| (take_cells(&mut text.chars(), width), style)).collect()
}

fn dashboard_lines(dashboard: &Dashboard, ui: &UiState, width: usize, height: usize) -> Vec<Line> {
    let view = &ui.view;
    let plain = Style::new();
    // The title, the message and the key help take four rows. Topics get two thirds of what the
    // nodes leave.
    let tables_height = height.saturating_sub(4);
    let nodes_height = tables_height.min(dashboard.nodes.len() + 2);
    let groups_height =
        if dashboard.groups.is_empty() { 0 } else { (tables_height - nodes_height + 1) / 3 };
    let topics_height = tables_height - nodes_height - groups_height;

    let header_style = |table| if view.focus == table { plain.bold() } else { plain.dim() };
    let health_style = |is_healthy: bool| if is_healthy { plain } else { plain.dark_red() };
    let is_shown =
        |(cells, _): &(Vec<String>, Style)| cells.first().is_some_and(|name| view.shows(name));
    let mut lines = vec![(elide(&visible(&dashboard.title), width), plain.bold()), Line::default()];
    let rows = dashboard.nodes.iter().enumerate().map(|(index, node)| {
        let is_selected = ui.has_node_actions && Some(index) == ui.selected;
        (
            node.cells(),
            if is_selected {
                health_style(node.is_healthy).reverse()
            } else {
                health_style(node.is_healthy)
            },
        )
    });
    lines.extend(table(
        (width, nodes_height),
        NODE_HEADERS,
        plain.dim(),
        rows.collect(),
        &Scroll::default(),
    ));

    let rows = dashboard
        .topics
        .iter()
        .map(|topic| (topic.cells(), health_style(topic.in_sync.0 == topic.in_sync.1)))
        .filter(is_shown);
    lines.extend(table(
        (width, topics_height),
        TOPIC_HEADERS,
        header_style(Focus::Topics),
        rows.collect(),
        &view.topics,
    ));

    let lag_style = |lag: TotalLag| {
        if lag.is_partial || lag.counted > Some(0) { plain.dark_yellow() } else { plain }
    };
    let rows = dashboard
        .groups
        .iter()
        .map(|group| (group.cells(), lag_style(group.sample.lag)))
        .filter(is_shown);
    lines.extend(table(
        (width, groups_height),
        GROUP_HEADERS,
        header_style(Focus::Groups),
        rows.collect(),
        &view.groups,
    ));

    let messages: Vec<&str> = [&ui.message]
        .into_iter()
        .chain(&dashboard.problems)
        .map(String::as_str)
        .filter(|messages| !messages.is_empty())
        .collect();
    let key_help = match visible(&view.filter) {
        filter if view.is_editing_filter => format!("/{filter}_  Enter confirm  Esc clear"),
        filter if !filter.is_empty() => format!("filter: {filter}  Esc clear  ? help  q quit"),
        _ if ui.has_node_actions && view.focus == Focus::Nodes => {
            "↑ ↓ node  k kill  s start  p pause  r resume  t topics  / filter  ? help  q quit"
                .to_owned()
        }
        _ => "↑ ↓ scroll  t topics  g groups  / filter  ? help  q quit".to_owned(),
    };
    lines.extend([(visible(&messages.join("; ")), plain), (key_help, plain.dim())]);
    lines
}

/// Returns the `height` lines of a table with columns sized to their contents. A column that does
/// not fit is omitted or visibly elided, because a truncated number reads as a different number.
fn table(
    size: (usize, usize),
    headers: &[&str],
    header_style: Style,
    rows: Vec<(Vec<String>, Style)>,
    scroll: &Scroll,
) -> Vec<Line> {
    let (width, height) = size;
    let all_count = rows.len();
    let space = height.saturating_sub(1);
    let window =
        scroll.window(all_count, if all_count <= space { space } else { space.saturating_sub(1) });
    let fitting = rows.into_iter().take(window.end).skip(window.start);
    let rows: Vec<(Vec<String>, Style)> = fitting
        .map(|(cells, style)| (cells.iter().map(|cell| visible(cell)).collect(), style))
        .collect();
    let more_count = all_count - rows.len();

    let column_width = |(index, header): (usize, &&str)| {
        rows.iter()
            .filter_map(|(cells, _)| cells.get(index))
            .map(|cell| cell.width())
            .fold(header.len(), usize::max)
    };
    let widths =
        fit_columns(&headers.iter().enumerate().map(column_width).collect::<Vec<_>>(), width);
    let join = |cells: &[String]| -> String {
        let padded = |(cell, width): (&String, &usize)| {
            let cell = elide(cell, *width);
            format!("{cell}{}", " ".repeat((width + SPACING).saturating_sub(cell.width())))
        };
        cells.iter().zip(&widths).map(padded).collect()
    };

    let mut lines = vec![(
        join(&headers.iter().map(|header| header.to_uppercase()).collect::<Vec<_>>()),
        header_style,
    )];
    lines.extend(rows.iter().map(|(cells, style)| (join(cells), *style)));
    lines.resize(height, Line::default());
    if more_count > 0
        && space > 0
        && let Some(last) = lines.last_mut()
    {
        let text = match window.start {
            0 => format!("… and {more_count} more"),
            above => format!("… {above} above, {} below", more_count - above),
        };
        *last = (text, Style::new().dim());
    }
    lines
}

/// Returns the widths of the columns that fit. The first column, with the names, shrinks to at
/// least half of `space`. The last takes what remains.
fn fit_columns(ideal: &[usize], space: usize) -> Vec<usize> {
    /// A narrower last column would be useless.
    const LAST_MIN: usize = 8;
    let Some((names, others)) = ideal.split_first() else { return Vec::new() };
    let others_width: usize = others.iter().map(|width| SPACING + width).sum();
    let first = space.saturating_sub(others_width).max(space / 2).min(*names);
    let mut widths = vec![first];
    let mut remaining = space - first;
    for (index, width) in others.iter().enumerate() {
        remaining = remaining.saturating_sub(SPACING);
        if *width > remaining {
            if index + 1 == others.len() && remaining >= LAST_MIN {
                widths.push(remaining);
            }
            break;
        }
        widths.push(*width);
        remaining -= width;
    }
    widths
}

/// Elides the middle of `text`, because similar names differ at the end as often as at the start.
fn elide(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let head = take_cells(&mut text.chars(), width / 2);
    let tail = take_cells(&mut text.chars().rev(), width.saturating_sub(1) / 2);
    head.chars().chain(['…']).chain(tail.chars().rev()).collect()
}

/// Returns the first characters that fit into `space` terminal cells.
fn take_cells(characters: &mut dyn Iterator<Item = char>, space: usize) -> String {
    let mut used = 0;
    let mut taken = String::new();
    for character in characters {
        used += character.encode_utf8(&mut [0; 4]).width();
        if used > space {
            break;
        }
        taken.push(character);
    }
    taken
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs::File;
    use std::io::Read;
    use std::process::{Command, Stdio};

    use nix::pty::openpty;
    use nix::sys::termios::tcgetattr;

    use super::super::dashboard::tests::{sample, topic};
    use super::*;

    fn lines(dashboard: &Dashboard, ui: &UiState, width: u16, height: u16) -> Vec<String> {
        render(dashboard, ui, width.into(), height.into())
            .iter()
            .map(|(text, _)| text.trim_end().to_owned())
            .collect()
    }

    #[test]
    fn draws_all_tables() {
        let before = sample(1, vec![topic("orders", 100, 1000, &[1, 2])], &[("billing", 60, 40)]);
        let now = sample(2, vec![topic("orders", 110, 3048, &[1])], &[("billing", 50, 60)]);
        let ui = UiState {
            has_node_actions: true,
            message: "node 2 was killed".to_owned(),
            ..UiState::default()
        };
        let shown = lines(&Dashboard::new(Some(&before), &now), &ui, 100, 16);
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
        assert!(shown.contains(&"billing  Stable  1        50   20".to_owned()), "{shown:#?}");
        assert_eq!(shown[14], "node 2 was killed");
        assert!(shown[15].ends_with("q quit"));
    }

    #[test]
    fn action_message_does_not_hide_problems() {
        let ui = UiState { message: "node 2 was killed".to_owned(), ..UiState::default() };
        let mut dashboard = Dashboard::default();
        dashboard.problems.push("no broker answers".to_owned());
        assert_eq!(lines(&dashboard, &ui, 100, 16)[14], "node 2 was killed; no broker answers");
    }

    /// The test runs itself in a child process on a pseudo-terminal, and the child panics while the
    /// screen is open.
    #[test]
    fn panic_restores_the_terminal_before_printing() {
        const PANICS: &str = "KLOG_TEST_PANICS";
        if std::env::var_os(PANICS).is_some() {
            let mut screen = Screen::open().unwrap();
            screen.draw(&Dashboard::default(), &UiState::default()).unwrap();
            panic!("on purpose");
        }
        let pty = openpty(None, None).unwrap();
        let before = tcgetattr(&pty.slave).unwrap();
        let side = || Stdio::from(pty.slave.try_clone().unwrap());
        let name = "cmd::top::screen::tests::panic_restores_the_terminal_before_printing";
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([name, "--exact", "--nocapture"]).env(PANICS, "1").env("TERM", "xterm");
        let mut child = command.stdin(side()).stdout(side()).stderr(side()).spawn().unwrap();
        drop(command);
        let mut output = File::from(pty.master);
        let reader = std::thread::spawn(move || {
            let mut printed = Vec::new();
            let mut bytes = [0; 4096];
            // Reading fails once every slave descriptor is closed.
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                printed.extend_from_slice(&bytes[..read]);
            }
            String::from_utf8_lossy(&printed).into_owned()
        });
        assert!(!child.wait().unwrap().success());
        assert_eq!(tcgetattr(&pty.slave).unwrap(), before);
        drop(pty.slave);
        let printed = reader.join().unwrap();
        let entered = printed.find("\x1b[?1049h").unwrap();
        let restored = printed.find("\x1b[?1049l").unwrap();
        assert!(
            printed.find("\x1b[?2004h").unwrap() < printed.find("\x1b[?2004l").unwrap(),
            "bracketed paste is enabled and then disabled: {printed:?}"
        );
        assert!(
            entered < restored && restored < printed.find("on purpose").unwrap(),
            "{printed:?}"
        );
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
            let shown = lines(&dashboard, &UiState::default(), width, 17);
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
            assert_eq!(
                lines(&dashboard, &UiState::default(), width, height).len(),
                usize::from(height)
            );
        }
    }
}
