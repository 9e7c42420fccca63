//! The fields of an Avro record as the columns of a table.

use super::{AvroSchema, JsonKind, Type, TypeId};
use crate::schema::{CellType, Column};

impl AvroSchema {
    pub fn columns(&self) -> Vec<Column> {
        let [Type::Record(_, record)] = self.non_null_types(self.root)[..] else {
            return Vec::new();
        };
        let column = |field: &super::Field| Column {
            name: field.name.clone(),
            alias: None,
            cell_type: self.cell_type(field.type_id),
        };
        record.fields.iter().map(column).collect()
    }

    fn cell_type(&self, id: TypeId) -> CellType {
        let each = self.non_null_types(id).into_iter().map(|avro_type| match avro_type {
            Type::Int(Some(temporal)) | Type::Long(Some(temporal)) => temporal.cell_type(),
            _ if avro_type.json_kind() == JsonKind::Number => CellType::Number,
            _ => CellType::Other,
        });
        each.reduce(|first, second| if first == second { first } else { CellType::Other })
            .unwrap_or(CellType::Other)
    }

    /// Returns the branches of a union other than null, or else the type itself.
    fn non_null_types(&self, id: TypeId) -> Vec<&Type> {
        match self.get(id) {
            Type::Union(union) => union
                .branches
                .iter()
                .map(|branch| self.get(branch.type_id))
                .filter(|branch| !matches!(branch, Type::Null))
                .collect(),
            other => vec![other],
        }
    }
}
