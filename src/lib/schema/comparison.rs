//! Memoization and limits for comparing two schemas whose types may be shared or recursive.

use std::collections::HashMap;
use std::fmt::Display;
use std::ops::ControlFlow;

use super::Incompatibility;

const DEPTH_MAX: usize = 400;
const STEPS_MAX: usize = 4_000_000;
const STEPS_PER_PAIR: usize = 8;
const REASONS_MAX: usize = 50;

/// The indexes of a reader's type and a writer's type.
type Pair = (usize, usize);

/// The first incompatibilities of a pair, with paths relative to it.
#[derive(Clone, Default)]
pub(super) struct Reasons(Vec<Incompatibility>);

impl Reasons {
    pub fn one(kind: &'static str, message: impl Display) -> Reasons {
        let mut reasons = Reasons::default();
        reasons.add(kind, "", message);
        reasons
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, kind: &'static str, path: impl Display, message: impl Display) {
        if self.0.len() < REASONS_MAX {
            self.0.push(Incompatibility {
                kind,
                path: path.to_string(),
                message: message.to_string(),
            });
        }
    }

    /// Adds the reasons of the pair at `path`.
    pub fn nest(&mut self, path: impl Display, inner: Reasons) {
        for reason in inner.0 {
            self.add(reason.kind, format_args!("{path}{}", reason.path), reason.message);
        }
    }

    /// Names the enclosing field in each message, for paths that hold only indexes.
    pub fn in_field(mut self, name: &str) -> Reasons {
        for reason in &mut self.0 {
            reason.message += &format!(", in field '{name}'");
        }
        self
    }

    fn steps(&self) -> usize {
        self.0.iter().map(|reason| reason.path.len() + reason.message.len()).sum::<usize>() / 8
    }
}

/// A pair counts as compatible while it is being compared, which ends recursion.
/// If it turns out incompatible, the verdicts that may have relied on it are forgotten.
#[derive(Default)]
pub(super) struct Comparison {
    verdicts: HashMap<Pair, Reasons>,
    /// The pairs that count as compatible, in the order of entry.
    compatible: Vec<Pair>,
    depth: usize,
    steps: usize,
}

impl Comparison {
    /// Breaks with the verdict if it is known. Otherwise the caller compares the pair and calls
    /// [`Self::leave`].
    pub fn enter(&mut self, pair: Pair) -> ControlFlow<Reasons> {
        let steps = if self.depth < DEPTH_MAX { STEPS_PER_PAIR } else { STEPS_MAX };
        if !self.spend(steps) {
            return ControlFlow::Break(Reasons::default());
        }
        if let Some(known) = self.verdicts.get(&pair).cloned() {
            self.spend(known.steps());
            return ControlFlow::Break(known);
        }
        self.verdicts.insert(pair, Reasons::default());
        self.compatible.push(pair);
        self.depth += 1;
        ControlFlow::Continue(())
    }

    pub fn leave(&mut self, pair: Pair, reasons: Reasons) -> Reasons {
        self.depth -= 1;
        if reasons.is_empty() {
            return reasons;
        }
        if self.spend(reasons.steps()) {
            while let Some(later) = self.compatible.pop() {
                if later == pair {
                    break;
                }
                self.verdicts.remove(&later);
            }
            self.verdicts.insert(pair, reasons.clone());
        }
        reasons
    }

    /// Accounts for work. After it returns false, verdicts do not matter, because [`Self::finish`]
    /// discards them.
    pub fn spend(&mut self, steps: usize) -> bool {
        self.steps = self.steps.saturating_add(steps);
        self.steps < STEPS_MAX
    }

    /// Returns the reasons of the outermost pair, with `prefix` before each path.
    pub fn finish(self, prefix: &str, mut reasons: Reasons) -> Vec<Incompatibility> {
        if self.steps >= STEPS_MAX {
            let message = "the schemas are too large or too deeply nested to compare; simplify \
                 them or use compatibility level NONE";
            reasons = Reasons::one("SCHEMA_TOO_COMPLEX", message);
        }
        for reason in &mut reasons.0 {
            reason.path = format!("{prefix}/{}", reason.path.trim_start_matches('/'));
        }
        reasons.0
    }
}
