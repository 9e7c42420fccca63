//! Plans random values of an Avro schema, in the binary encoding.

use super::binary::{write_bytes, write_long};
use super::temporal::Temporal;
use super::{AvroSchema, Binary, Type, TypeId, Union, split_name};
use crate::schema::CellType;
use crate::schema::generate::node::{ListLayout, Node};
use crate::schema::generate::number::{Count, Domain, Number, NumberEncoding, Step};
use crate::schema::generate::planner::{MAP_KEYS, Planned, Planner};
use crate::schema::generate::text::Text;

const FIXED_BYTES_MAX: usize = 1 << 20;
/// The decimal digits that fit 128 bits, and how many of them may be appended zeros.
const DIGITS_MAX: usize = 38;
const ZEROS_MAX: usize = 30;

impl AvroSchema {
    pub fn plan(&self, planner: &mut Planner<'_>) -> Planned {
        if let Type::Record(name, _) = self.get(self.root) {
            planner.root_name = split_name(&name.full, "").1.to_owned();
        }
        self.plan_type(self.root, planner)
    }

    pub(super) fn plan_type(&self, id: TypeId, planner: &mut Planner<'_>) -> Planned {
        self.plan_hinted(id, None, planner)
    }

    /// Plans a value without regard to the hints of its own type.
    pub(super) fn plan_unhinted(&self, id: TypeId, planner: &mut Planner<'_>) -> Planned {
        let number = |planner: &Planner<'_>, domain, encoding| {
            planner.number(domain, encoding).map(Node::Number)
        };
        Ok(match self.get(id) {
            Type::Null => Node::Literal(Vec::new()),
            Type::Boolean => Node::Choice(vec![long(0), Node::Literal(vec![1])]),
            Type::Int(Some(temporal)) | Type::Long(Some(temporal)) => time(*temporal, planner),
            Type::Int(None) => number(planner, Domain::INT32, NumberEncoding::AvroLong)?,
            Type::Long(None) => number(planner, Domain::INT64, NumberEncoding::AvroLong)?,
            Type::Float => number(planner, Domain::ANY, NumberEncoding::AvroFloat)?,
            Type::Double => number(planner, Domain::ANY, NumberEncoding::AvroDouble)?,
            Type::String { is_uuid: true } => Node::AvroString(Text::Uuid),
            Type::String { is_uuid: false } => Node::AvroString(planner.text()),
            Type::Bytes(logical) => binary(*logical, None, planner)?,
            Type::Fixed(_, size, logical) => binary(*logical, Some(*size), planner)?,
            Type::Enum(_, values) if values.symbols.is_empty() => {
                return Err(planner.error("its enum has no symbols"));
            }
            Type::Enum(_, values) => Node::Choice((0..values.symbols.len()).map(long).collect()),
            Type::Array(item) => self.plan_block(id, *item, Vec::new(), planner)?,
            Type::Map(value) => {
                self.plan_block(id, *value, MAP_KEYS.map(string).into(), planner)?
            }
            Type::Union(union) => self.plan_union(union, None, planner)?,
            Type::Record(_, record) => planner.nested(id, |planner| {
                let mut nodes = Vec::new();
                for field in &record.fields {
                    let node = planner.field(&field.name, |planner| {
                        self.plan_hinted(field.type_id, field.hints.as_deref(), planner)
                    });
                    nodes.push(node?);
                }
                Ok(Node::Sequence(nodes))
            })?,
        })
    }

    fn plan_block(
        &self,
        id: TypeId,
        item: TypeId,
        keys: Vec<Vec<u8>>,
        planner: &mut Planner<'_>,
    ) -> Planned {
        planner.list(ListLayout::AvroBlock, keys, 0..=usize::MAX, |planner| {
            planner.nested(id, |planner| self.plan_type(item, planner))
        })
    }

    /// `hints` apply to each branch but null.
    pub(super) fn plan_union(
        &self,
        union: &Union,
        hints: Option<&str>,
        planner: &mut Planner<'_>,
    ) -> Planned {
        let null = union.by_label.get("null").copied();
        let others = Vec::from_iter((0..union.branches.len()).filter(|at| Some(*at) != null));
        planner.choice(others.len(), null.map(varint), &mut |planner, index| {
            let at = others[index];
            let value = self.plan_hinted(union.branches[at].type_id, hints, planner)?;
            Ok(Node::Sequence(vec![long(at), value]))
        })
    }
}

fn time(temporal: Temporal, planner: &Planner<'_>) -> Node {
    let per_day = temporal.per_day();
    let count = if temporal.cell_type() == CellType::Time {
        Count::Range(0..=per_day - 1)
    } else {
        Count::Time { moment: planner.moment(), per_day }
    };
    Node::Number(Number { count, step: Step::ONE, encoding: NumberEncoding::AvroLong })
}

/// Plans `bytes`, or a `fixed` of `size`.
fn binary(logical: Binary, size: Option<usize>, planner: &Planner<'_>) -> Planned {
    let byte_in = |bytes: std::ops::Range<u8>| {
        Node::Choice(bytes.map(|byte| Node::Literal(vec![byte])).collect())
    };
    Ok(match (logical, size) {
        (_, Some(size)) if size > FIXED_BYTES_MAX => {
            return Err(planner.error(format!("its size exceeds {FIXED_BYTES_MAX} bytes")));
        }
        (Binary::Decimal { precision, scale }, _) => decimal(precision, scale, size, planner)?,
        // Three bytes: the length of the digits, one byte of digits and the scale.
        (Binary::BigDecimal, _) => Node::Sequence(vec![long(3), long(1), byte_in(1..128), long(1)]),
        // The version and the variant are fixed bits.
        (Binary::Uuid, _) => Node::Sequence(vec![
            Node::Bytes(6),
            byte_in(0x40..0x50),
            Node::Bytes(1),
            byte_in(0x80..0xc0),
            Node::Bytes(7),
        ]),
        // No months, up to 30 days and no milliseconds, each in four little-endian bytes.
        (Binary::Duration, _) => Node::Sequence(vec![
            Node::Literal(vec![0; 4]),
            byte_in(1..31),
            Node::Literal(vec![0; 7]),
        ]),
        (Binary::Plain | Binary::InvalidDecimal, Some(size)) => Node::Bytes(size),
        (Binary::Plain | Binary::InvalidDecimal, None) => {
            Node::Sequence(vec![long(16), Node::Bytes(16)])
        }
    })
}

fn decimal(precision: usize, scale: usize, size: Option<usize>, planner: &Planner<'_>) -> Planned {
    // Only the first fraction digits are random: two for money, and more for a rate or a latitude.
    let random_scale = scale.min(if precision > scale + 3 { 2 } else { 5 });
    let zeros = (scale - random_scale).min(ZEROS_MAX);
    let step = Step::of_scale(random_scale as u32);
    let digits = (precision - zeros).min(DIGITS_MAX - zeros).min(15) as u32;
    let max = (10_u64.pow(digits) - 1) as f64 / 10_u64.pow(step.scale) as f64;
    let domain = Domain::between(0.0, max, Some(step));
    let encoding = NumberEncoding::AvroDecimal { zeros: zeros as u32, size };
    planner.number(domain, encoding).map(Node::Number)
}

fn long(value: usize) -> Node {
    Node::Literal(varint(value))
}

fn varint(value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_long(value as i64, &mut bytes);
    bytes
}

pub(super) fn string(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_bytes(text.as_bytes(), &mut bytes);
    bytes
}
