//! Text representations of records, offsets and times.

pub mod binary_headers;
pub mod canonical_json;
pub mod command_line;
pub mod csv_output;
pub mod csv_rows;
mod dates;
pub(crate) mod error;
pub mod escape;
pub mod filter;
pub mod input;
pub mod internal;
pub mod jq;
pub mod json;
pub mod jsonl;
pub mod offset_expr;
pub mod offsets_csv;
pub mod output;
pub mod payload;
pub mod periods;
pub mod record;
pub mod terminal;
pub mod text;
pub mod time;

pub use error::{ToolError, ToolErrorKind};
