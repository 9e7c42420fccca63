//! Loads a Compose project: its name, and the definitions of each service from all files, `include`
//! and `extends`.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::env_file;
use super::location::error_at;
use super::service::Service;
use super::variables::{Variables, read_start};
use super::yaml::{self, ComposeFile, Merge, Node, Value};
use crate::cluster::containers::ContainerError;
use crate::config::text;

/// How deep `include` and `extends` may nest. The limit also ends a cycle.
const NESTING_MAX: usize = 16;
const SERVICES_MAX: usize = 1_000;
const NAME_VARIABLE: &str = "COMPOSE_PROJECT_NAME";

/// The merged files of a project.
pub struct Project {
    /// The project's name, which is also the default name of its cluster.
    pub name: String,
    /// The canonical directory of the first file.
    pub directory: PathBuf,
    variables: Rc<Variables>,
    /// The top-level mappings, in rising precedence.
    documents: Vec<Node>,
}

/// Returns whether a file is meant for Compose. A `cluster.yaml` has none of its top-level keys,
/// except `name`.
pub fn is_compose_file(path: &Path) -> bool {
    let Ok(bytes) = read_start(path) else { return false };
    let text = text::decode_lossy(&bytes);
    let source = Rc::new(ComposeFile {
        path: path.to_owned(),
        directory: PathBuf::new(),
        variables: Rc::default(),
    });
    let documents = yaml::parse(&text, &source).unwrap_or_default();
    if documents.iter().all(|document| document.entries().is_empty()) {
        let has_services = text.lines().any(|line| line.trim_start().starts_with("services:"));
        return has_services
            || path.file_name().is_some_and(|name| name.to_string_lossy().contains("compose"));
    }
    let has_key = |document: &Node| {
        ["services", "include", "version", "networks", "volumes"]
            .iter()
            .any(|key| document.get(key).is_some())
    };
    documents.iter().any(|document| has_key(document) || !services_in(document).is_empty())
}

impl Project {
    /// Reads `first` and the files that override it.
    pub fn read(first: &Path, overrides: &[PathBuf]) -> Result<Project, ContainerError> {
        let base = first.parent().unwrap_or(Path::new(""));
        let unreadable =
            |error| ContainerError::new(format!("cannot read {}: {error}", first.display()));
        let directory = Path::new(".").join(base).canonicalize().map_err(unreadable)?;
        let paths: Vec<&Path> =
            std::iter::once(first).chain(overrides.iter().map(PathBuf::as_path)).collect();
        let name = project_name(&paths, base, &directory)?;
        let mut variables = env_file::project_variables(base)?;
        variables.set(NAME_VARIABLE, &name);
        let variables = Rc::new(variables);
        let mut project =
            Project { name, directory, variables: Rc::clone(&variables), documents: Vec::new() };
        for path in paths {
            project.add_file(path, base, &variables, 0)?;
        }
        Ok(project)
    }

    fn add_file(
        &mut self,
        path: &Path,
        directory: &Path,
        variables: &Rc<Variables>,
        depth: usize,
    ) -> Result<(), ContainerError> {
        for document in yaml::read(path, directory, variables)? {
            for include in document.get("include").into_iter().flat_map(Node::items) {
                if depth == NESTING_MAX {
                    return Err(error_at(
                        &include.location(),
                        "'include' is circular or nested too deeply",
                    ));
                }
                let paths = paths_in(include.get("path").unwrap_or(include), directory)?;
                let own = include
                    .get("project_directory")
                    .map(required_text)
                    .transpose()?
                    .map(|own| directory.join(own));
                let own = own
                    .as_deref()
                    .or(paths.first().and_then(|first| first.parent()))
                    .unwrap_or(directory);

                let variables = Rc::new(
                    match include.get("env_file").filter(|files| !files.items().is_empty()) {
                        Some(files) => {
                            env_file::with_files(variables, &paths_in(files, directory)?)?
                        }
                        None => env_file::with_dot_env(variables, own)?,
                    },
                );
                for path in &paths {
                    self.add_file(path, own, &variables, depth + 1)?;
                }
            }
            self.documents.push(document);
        }
        Ok(())
    }

    /// Returns the services in the order of their first definitions.
    pub fn services(&self) -> Result<Vec<Service>, ContainerError> {
        let mut all: Vec<(&str, Vec<Node>)> = Vec::new();
        for document in &self.documents {
            for (name, definition) in services_in(document) {
                let index = all.iter().position(|(known, _)| known == name).unwrap_or(all.len());
                if index == SERVICES_MAX {
                    return Err(error_at(
                        &definition.location(),
                        &format!("the project has more than {SERVICES_MAX} services"),
                    ));
                }
                if index == all.len() {
                    all.push((name.as_str(), Vec::new()));
                }
                let layers = &mut all[index].1;
                if definition.merge != Merge::Extend {
                    layers.clear();
                }
                if definition.merge != Merge::Reset {
                    add_layers(layers, definition, document, 0)?;
                }
            }
        }

        let profiles: Vec<&str> =
            crate::config::items(self.variables.get("COMPOSE_PROFILES").unwrap_or_default())
                .collect();
        let mut services = Vec::new();
        for (name, layers) in all.iter().filter(|(_, layers)| !layers.is_empty()) {
            services.push(Service::read(name, layers, &self.documents, &self.variables, &profiles));
        }
        // A service that exceeds the limit leaves all later ones unread.
        self.variables.spend(0).map_err(ContainerError::new)?;
        Ok(services)
    }

    /// The location to blame for a problem with the project as a whole.
    pub fn location(&self) -> Option<String> {
        self.documents
            .iter()
            .find_map(|document| document.get("services"))
            .or(self.documents.first())
            .map(Node::location)
    }
}

/// Reads the files for the name alone, because any other value may refer to it.
fn project_name(paths: &[&Path], base: &Path, directory: &Path) -> Result<String, ContainerError> {
    let variables = Rc::new(env_file::project_variables(base)?);
    let mut in_files = String::new();
    for path in paths {
        for document in yaml::read(path, base, &variables)? {
            if let Some(name) =
                document.get("name").filter(|name| matches!(name.value, Value::Text(_)))
            {
                in_files = required_text(name)?;
            }
        }
    }

    let of_directory = directory.file_name().unwrap_or_default().to_string_lossy();
    let names = [variables.get(NAME_VARIABLE).unwrap_or_default(), &in_files, &of_directory];
    let name = names.into_iter().find(|name| !name.is_empty()).unwrap_or_default();
    let name = name
        .to_ascii_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c), "");
    Ok(name.trim_start_matches(['_', '-']).to_owned())
}

/// Reads one path or a list of them.
fn paths_in(node: &Node, directory: &Path) -> Result<Vec<PathBuf>, ContainerError> {
    node.items().iter().map(|path| Ok(directory.join(required_text(path)?))).collect()
}

/// The first version of the format has the services at the top level.
fn services_in(document: &Node) -> &[(String, Node)] {
    let is_service = |(name, node): &(String, Node)| {
        !name.starts_with("x-")
            && node.get("image").is_some_and(|image| matches!(image.value, Value::Text(_)))
    };
    match document.get("services") {
        Some(services) => services.entries(),
        None if document.entries().iter().any(is_service) => document.entries(),
        None => &[],
    }
}

/// Adds the definitions that a service extends, then its own.
fn add_layers(
    layers: &mut Vec<Node>,
    definition: &Node,
    document: &Node,
    depth: usize,
) -> Result<(), ContainerError> {
    if matches!(definition.value, Value::Text(_) | Value::List(_)) {
        return Err(error_at(
            &definition.location(),
            "a service must be a mapping with keys such as 'image'; check the indentation",
        ));
    }
    if let Some(extends) = definition.get("extends") {
        let name = required_text(extends.get("service").unwrap_or(extends))?;
        let source = &extends.source;
        let documents = match extends
            .get("file")
            .map(required_text)
            .transpose()?
            .map(|file| source.directory.join(file))
        {
            Some(path) => yaml::read(&path, path.parent().unwrap_or(&path), &source.variables)?,
            None => vec![document.clone()],
        };

        let base = documents.iter().find_map(|document| {
            Some((services_in(document).iter().find(|(own, _)| *own == name)?, document))
        });
        let base = if depth < NESTING_MAX { base } else { None };
        let Some(((_, base), document)) = base else {
            return Err(error_at(
                &extends.location(),
                &format!("cannot extend service '{name}': it does not exist, or extends itself"),
            ));
        };
        add_layers(layers, base, document, depth + 1)?;
    }
    layers.push(definition.clone());
    Ok(())
}

fn required_text(node: &Node) -> Result<String, ContainerError> {
    let Value::Text(text) = &node.value else {
        return Err(error_at(&node.location(), "expected a string"));
    };
    node.source
        .variables
        .interpolate(text, &mut Vec::new())
        .map_err(|reason| error_at(&node.location(), &reason))
}
