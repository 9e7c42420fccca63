//! Maps record numbers to files and lines, for errors that arrive after the input is gone.

use std::collections::VecDeque;

/// Bounds the memory for input whose records vary in line count. Older records are reported without
/// a line.
const RUNS_MAX: usize = 1 << 18;

/// Consecutive records that start a constant number of lines apart.
#[derive(Clone, Copy, Debug)]
pub struct LineRun {
    number: u64,
    line: u64,
    stride: u64,
}

impl LineRun {
    /// One record per line, from the start of a file.
    pub fn starting_at(number: u64) -> LineRun {
        LineRun { number, line: 1, stride: 1 }
    }

    /// One record per line, from the middle of a file.
    pub fn at(number: u64, line: u64) -> LineRun {
        LineRun { number, line, stride: 1 }
    }

    /// Returns a new run if this one does not predict the record's line.
    pub fn break_at(self, number: u64, line: u64) -> Option<LineRun> {
        (self.line_of(number) != line).then(|| LineRun {
            number,
            line,
            stride: line.saturating_sub(self.line_of(number - 1)),
        })
    }

    fn line_of(self, number: u64) -> u64 {
        self.line + number.saturating_sub(self.number) * self.stride
    }
}

#[derive(Debug, Default)]
pub struct Origins {
    /// Each file with the number of its first record.
    files: Vec<(u64, String)>,
    runs: VecDeque<LineRun>,
}

impl Origins {
    pub fn add_file(&mut self, first_number: u64, name: String) {
        // `--loop` starts the same file without end.
        if self.files.last().is_none_or(|(_, last)| *last != name) {
            self.files.push((first_number, name));
        }
    }

    pub fn add_run(&mut self, run: LineRun) {
        if self.runs.len() == RUNS_MAX {
            self.runs.pop_front();
        }
        self.runs.push_back(run);
    }

    pub fn file(&self, number: u64) -> Option<&str> {
        let index = self.files.partition_point(|(first, _)| *first <= number).checked_sub(1)?;
        Some(&self.files[index].1)
    }

    pub fn line(&self, number: u64) -> Option<u64> {
        let index = self.runs.partition_point(|run| run.number <= number).checked_sub(1)?;
        Some(self.runs[index].line_of(number))
    }

    /// Returns, for example, `orders.csv: line 7, record 5`. On stdin, a line equal to the record
    /// number is omitted.
    pub fn describe(&self, number: u64) -> String {
        let file = self.file(number).map(|file| format!("{file}: "));
        let line = self
            .line(number)
            .filter(|line| file.is_some() || *line != number)
            .map(|line| format!("line {line}, "));
        format!("{}{}record {number}", file.unwrap_or_default(), line.unwrap_or_default())
    }
}
