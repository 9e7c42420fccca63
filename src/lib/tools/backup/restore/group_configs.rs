//! Gives each restored group the saved configs that it lacks.

use std::collections::BTreeMap;

use super::Restore;
use crate::client::concurrently;
use crate::tools::ToolError;
use crate::tools::admin::groups::add_configs;

impl Restore<'_> {
    /// Returns one error for each group whose configs it could not set.
    pub(super) fn restore_group_configs(&self) -> Vec<ToolError> {
        let mut wanted = BTreeMap::new();
        for (group, saved) in self.moment.topics.iter().flat_map(|topic| &topic.groups) {
            let configs = saved.configs.as_ref().or_else(|| self.params.group_configs.get(group));
            if let Some(configs) = configs.filter(|configs| !configs.is_empty())
                && self.selects_group(group)
            {
                wanted.insert(group, configs);
            }
        }
        let requests =
            wanted.iter().map(|(group, configs)| add_configs(self.to.client, group, configs));
        let mut errors = Vec::new();
        for (group, result) in wanted.keys().zip(self.to.wait(concurrently(requests))) {
            if let Err(error) = result {
                let context = format!("cannot restore the configs of group '{group}'");
                errors.push(ToolError::from(error).context(context));
            }
        }
        errors
    }
}
