//! Collects the topics and users that a project creates, from the images' variables and from calls
//! of Kafka's tools and rpk.

use std::collections::BTreeSet;

use super::script::{Script, UNKNOWN, program_name};
use super::service::Service;
use crate::cluster::Topic;
use crate::cluster::containers::ContainerError;
use crate::config::{self, Scope, Settings};
use crate::types::TopicName;

const TOPICS_MAX: usize = 10_000;
/// The variable of wurstmeister's image.
const TOPICS_VARIABLE: &str = "KAFKA_CREATE_TOPICS";
const DEBEZIUM_TOPICS_VARIABLE: &str = "CREATE_TOPICS";
/// The programs whose calls are read.
const TOOLS: [&str; 6] = [
    "kafka-topics",
    "kafka-configs",
    "kafka-acls",
    "kafka-storage",
    "kafka-console-producer",
    "rpk",
];
/// The options of these tools that take no value.
const SWITCHES: &str = "create alter delete list describe if-not-exists if-exists force \
     disable-rack-aware add remove no-confirm verbose v dry d compact ignore-cluster-id \
     ignore-formatted standalone";
const NOT_KNOWN: &str = "an argument is known only when the script runs";
const PRODUCES: &str = "it produces records; use 'klog produce'";

/// The set-up that the project applies after its brokers have started.
#[derive(Default)]
pub struct Setup {
    pub topics: Vec<Topic>,
    /// The SCRAM users and their passwords.
    pub users: Settings,
    /// The arguments of `rpk cluster config set`.
    pub redpanda_configs: Vec<(String, String)>,
    /// The error to report if the brokers have an authorizer.
    pub acl_error: Option<ContainerError>,
    pub warnings: BTreeSet<String>,
    /// The services and names of the variables that were read as lists of topics.
    read_variables: BTreeSet<(String, &'static str)>,
}

/// One service's part of the set-up.
#[derive(Default)]
pub struct Contribution {
    pub topics: BTreeSet<String>,
    pub users: BTreeSet<String>,
    pub is_incomplete: bool,
}

impl Setup {
    /// Reads a broker's `NAME:PARTITIONS:REPLICAS:CLEANUP_POLICY,…`.
    pub fn add_variables(&mut self, service: &Service) {
        self.add_variable(service, TOPICS_VARIABLE);
        if service.image.contains("debezium") {
            self.add_variable(service, DEBEZIUM_TOPICS_VARIABLE);
        }
    }

    /// Warns about the variables and mounted scripts of a service that look like set-up, but that
    /// klog has not applied. `scripts` are those of all services, which may share a directory.
    pub fn warn_unapplied(&mut self, service: &Service, scripts: &[&Script]) {
        for name in [TOPICS_VARIABLE, DEBEZIUM_TOPICS_VARIABLE] {
            let (Some(list), Some(location)) =
                (service.variable(name), service.variable_locations.get(name))
            else {
                continue;
            };
            let first = list
                .trim_matches(['"', '\''])
                .split([':', ',', ';', ' ', '\n'])
                .next()
                .unwrap_or_default();
            if self.topics.iter().all(|topic| topic.name != first)
                && !self.read_variables.contains(&(service.name.clone(), name))
            {
                let reason = format!(
                    "klog does not know what this service does with {name}, so topics may be \
                     missing"
                );
                self.warnings.insert(service.error_at(location, &reason).message);
            }
        }

        for path in service.mounts.files() {
            if path.extension().is_some_and(|extension| extension != "sh" && extension != "bash") {
                continue;
            }
            let Ok(text) = service.mounts.read_text(&path) else { continue };
            if mentions_setup(&text) && scripts.iter().all(|script| !script.files.contains(&text)) {
                let reason = format!(
                    "klog finds no command that runs {}, so topics or users may be missing",
                    path.display()
                );
                self.warnings.insert(service.error_at(&service.command_location, &reason).message);
            }
        }
    }

    fn add_variable(&mut self, service: &Service, name: &'static str) {
        let (Some(list), Some(location)) =
            (service.variable(name), service.variable_locations.get(name))
        else {
            return;
        };
        self.read_variables.insert((service.name.clone(), name));
        let separator = service
            .environment
            .get("KAFKA_CREATE_TOPICS_SEPARATOR")
            .filter(|separator| !separator.is_empty());
        let separator = separator.map_or(",", |separator| {
            if separator.contains("\\n") { "\n" } else { separator.as_str() }
        });

        for entry in list
            .trim_matches(['"', '\''])
            .split(separator)
            .map(str::trim)
            .filter(|entry| !entry.is_empty())
        {
            let fields: Vec<&str> = entry.splitn(4, ':').map(str::trim).collect();
            let field = |index: usize| fields.get(index).copied().filter(|field| !field.is_empty());
            let policy = Vec::from_iter(field(3).map(|policy| format!("cleanup.policy={policy}")));
            if let Err(reason) = self.create(fields[0], field(1), field(2), &policy) {
                self.warnings.insert(
                    service
                        .error_at(location, &format!("skipped an entry of {name}: {reason}"))
                        .message,
                );
            }
        }
    }

    /// Applies the tools that a script calls. `expects_tools` is whether a script that cannot be
    /// opened deserves a warning.
    pub fn add_script(
        &mut self,
        service: &Service,
        script: &Script,
        expects_tools: bool,
    ) -> Contribution {
        let mut contribution = Contribution::default();
        let mut problems = Vec::new();
        for command in &script.commands {
            let words: Vec<&str> =
                command.iter().map(|word| word.trim()).filter(|word| !word.is_empty()).collect();
            if let Err(problem) = self.add_command(service, &words, &mut contribution) {
                problems.push(problem);
            }
        }

        if script.skipped.iter().any(|text| mentions_setup(text)) {
            problems.push("it uses shell syntax that klog does not read".to_owned());
        }
        if expects_tools {
            let is_in_image = |path: &&String| {
                ["kafka-", "start-kafka.sh", "/run.sh", "/entrypoint.sh"]
                    .iter()
                    .any(|start| path.starts_with(start))
                    || ["bin/", "/docker/", "/opt/bitnami/"].iter().any(|part| path.contains(part))
            };
            problems.extend(
                script
                    .missing
                    .iter()
                    .filter(|path| !is_in_image(path))
                    .map(|reason| format!("cannot open {reason}")),
            );
        }
        if script.is_too_long && (expects_tools || !contribution.topics.is_empty()) {
            problems.push("it is too long or nested too deeply".to_owned());
        }
        let is_reached = script.commands.iter().any(|words| mentions_setup(&words.join(" ")));
        if expects_tools
            && problems.is_empty()
            && !is_reached
            && mentions_setup(&service.command.join(" "))
        {
            problems.push(
                "as written, the command never calls the tool that it names; check its quotes"
                    .to_owned(),
            );
        }

        contribution.is_incomplete = !problems.is_empty();
        for problem in problems {
            let reason = format!(
                "klog skips part of the script, so topics or users may be missing: {}",
                problem.replace(UNKNOWN, "…")
            );
            self.warnings.insert(service.error_at(&service.command_location, &reason).message);
        }
        contribution
    }

    /// Applies one command of a script, or returns why klog skips it.
    fn add_command(
        &mut self,
        service: &Service,
        words: &[&str],
        contribution: &mut Contribution,
    ) -> Result<(), String> {
        // The tool may follow a wrapper such as `timeout 60`.
        let Some(start) = words.iter().position(|word| TOOLS.contains(&program_name(word))) else {
            let has_unknown_program = words.first().is_some_and(|name| name.contains(UNKNOWN));
            if mentions_setup(&words.join(" "))
                || has_unknown_program && words.contains(&"--create")
            {
                return Err(format!("it calls a Kafka tool through {}", program_name(words[0])));
            }
            return Ok(());
        };

        let arguments = Arguments::parse(&words[start + 1..]);
        match program_name(words[start]) {
            "kafka-topics" => self.apply_kafka_topics(&arguments, contribution)?,
            "kafka-configs" if arguments.has("alter") => {
                self.alter_configs(&arguments, contribution)?
            }
            "kafka-storage" => {
                for user in arguments.all("add-scram S") {
                    let name = scram_field(&user, "name").unwrap_or(UNKNOWN);
                    self.add_user(name, scram_field(&user, "password"), contribution)?;
                }
            }
            "kafka-acls" if !arguments.has("list") => self.set_acl_error(service),
            "kafka-console-producer" => return Err(PRODUCES.to_owned()),
            "rpk" => self.apply_rpk(service, &arguments, contribution)?,
            _ => {}
        }
        Ok(())
    }

    /// Applies `kafka-topics --create`, `--alter` or `--delete`.
    fn apply_kafka_topics(
        &mut self,
        arguments: &Arguments<'_>,
        contribution: &mut Contribution,
    ) -> Result<(), String> {
        let topic = arguments.last("topic");
        let partitions = arguments.last("partitions p");
        let configs = arguments.all("config");
        if arguments.has("create") {
            if arguments.all("topic").len() > 1 {
                return Err(
                    "one command has --topic twice; separate commands with ';' or '&&'".to_owned()
                );
            }
            if arguments.has("replica-assignment") {
                return Err("--replica-assignment is not supported".to_owned());
            }
            if arguments.operands.iter().any(|word| word.contains(UNKNOWN)) {
                return Err(NOT_KNOWN.to_owned());
            }
            let name = topic.ok_or(NOT_KNOWN)?;
            self.create(name, partitions, arguments.last("replication-factor"), &configs)?;
            contribution.topics.insert(name.to_owned());
        } else if arguments.has("alter") {
            self.alter(topic.unwrap_or(UNKNOWN), partitions, &configs)?;
        } else if arguments.has("delete") {
            self.delete(topic.as_slice(), contribution);
        }
        Ok(())
    }

    /// Applies a subcommand of `rpk`.
    fn apply_rpk(
        &mut self,
        service: &Service,
        arguments: &Arguments<'_>,
        contribution: &mut Contribution,
    ) -> Result<(), String> {
        match arguments.operands.as_slice() {
            ["topic", "create", names @ ..] => {
                let partitions = arguments.last("partitions p");
                let mut configs = arguments.all("topic-config c");
                if arguments.has("compact") {
                    configs.push("cleanup.policy=compact".to_owned());
                }
                for name in if names.is_empty() { &[UNKNOWN][..] } else { names } {
                    self.create(name, partitions, arguments.last("replicas r"), &configs)?;
                    contribution.topics.insert((*name).to_owned());
                }
            }
            ["topic", "alter-config", names @ ..] => {
                for name in names {
                    self.alter(name, None, &arguments.all("set s"))?;
                }
            }
            ["topic", "delete", names @ ..] => self.delete(names, contribution),
            ["cluster", "config", "set", key, value] => {
                self.redpanda_configs.push(((*key).to_owned(), (*value).to_owned()))
            }
            ["security" | "acl", "user", "create", name] => {
                let password = arguments
                    .last("new-password")
                    .or(arguments.last("p"))
                    .or(arguments.last("password"));
                self.add_user(name, password, contribution)?;
            }
            ["acl", "create", ..] | ["security", "acl", "create", ..] if !arguments.has("list") => {
                self.set_acl_error(service)
            }
            ["topic", "produce", ..] => return Err(PRODUCES.to_owned()),
            ["topic", "add-partitions", ..] => {
                return Err("rpk topic add-partitions is not supported".to_owned());
            }
            _ => {}
        }
        Ok(())
    }

    /// Records that the service creates ACLs, which matters only if the brokers have an authorizer.
    fn set_acl_error(&mut self, service: &Service) {
        let reason = "klog cannot apply the ACLs that this script creates";
        let hint = "give the service a profile so that klog skips it, then use 'klog acl add'";
        self.acl_error = Some(service.error_at(&service.command_location, reason).hint(hint));
    }

    /// Applies `kafka-configs --alter`.
    fn alter_configs(
        &mut self,
        arguments: &Arguments<'_>,
        contribution: &mut Contribution,
    ) -> Result<(), String> {
        let lists = arguments.all("add-config");
        let kind = arguments.last("entity-type").unwrap_or(if arguments.has("user") {
            "users"
        } else {
            "topics"
        });
        let name = arguments.last("entity-name topic user").unwrap_or(UNKNOWN);
        match kind {
            "topics" => self.alter(
                name,
                None,
                &lists.iter().flat_map(|list| split_configs(list)).collect::<Vec<_>>(),
            )?,
            "users" if lists.concat().contains("SCRAM") => {
                self.add_user(name, scram_field(&lists.concat(), "password"), contribution)?
            }
            _ => {
                return Err(format!(
                    "it changes the configs of {kind}; use 'klog config' or 'klog quota'"
                ));
            }
        }
        Ok(())
    }

    /// As with `--if-not-exists`, the first definition of a topic wins.
    fn create(
        &mut self,
        name: &str,
        partitions: Option<&str>,
        replicas: Option<&str>,
        configs: &[String],
    ) -> Result<(), String> {
        if name.contains(UNKNOWN) {
            return Err(NOT_KNOWN.to_owned());
        }
        TopicName::new(name).map_err(|error| error.to_string())?;
        if self.topics.len() == TOPICS_MAX {
            return Err(format!("there are more than {TOPICS_MAX} topics"));
        }
        let replicas =
            count(name, replicas)?.map(|replicas| i16::try_from(replicas).unwrap_or(i16::MAX));
        let topic = Topic {
            name: name.to_owned(),
            partitions: count(name, partitions)?,
            replicas,
            configs: self.configs(name, configs)?,
        };
        if self.topics.iter().all(|known| known.name != name) {
            self.topics.push(topic);
        }
        Ok(())
    }

    fn alter(
        &mut self,
        name: &str,
        partitions: Option<&str>,
        configs: &[String],
    ) -> Result<(), String> {
        let partitions = count(name, partitions)?;
        let configs = self.configs(name, configs)?;
        let topic = self.topics.iter_mut().find(|topic| topic.name == name);
        let topic = topic.ok_or_else(|| {
            format!("it alters topic '{name}', which the project has not created")
        })?;
        topic.partitions = topic.partitions.max(partitions);
        topic.configs.extend(configs);
        Ok(())
    }

    /// Only drops what the project has created so far. `up` never deletes a topic.
    fn delete(&mut self, names: &[&str], contribution: &mut Contribution) {
        self.topics.retain(|topic| !names.contains(&topic.name.as_str()));
        contribution.topics.retain(|name| !names.contains(&name.as_str()));
    }

    fn configs(&mut self, topic: &str, assignments: &[String]) -> Result<Settings, String> {
        let mut configs = Settings::new();
        for assignment in assignments {
            let known =
                if assignment.contains(UNKNOWN) { None } else { assignment.split_once('=') };
            let Some((key, value)) = known else {
                return Err(format!("topic '{topic}' has a config that is not a known KEY=VALUE"));
            };
            if config::key(Scope::Topic, key).is_none() {
                self.warnings.insert(format!("the topic config {key} has no effect in klog"));
                continue;
            }
            config::check(Scope::Topic, key, value)
                .map_err(|error| format!("topic '{topic}': {error}"))?;
            configs.insert(key.to_owned(), value.to_owned());
        }
        Ok(configs)
    }

    fn add_user(
        &mut self,
        name: &str,
        password: Option<&str>,
        contribution: &mut Contribution,
    ) -> Result<(), String> {
        let password = password.filter(|password| {
            !password.is_empty() && !password.contains(UNKNOWN) && !name.contains(UNKNOWN)
        });
        self.users.insert(name.to_owned(), password.ok_or(NOT_KNOWN)?.to_owned());
        contribution.users.insert(name.to_owned());
        Ok(())
    }
}

/// The arguments of a tool. Option names have no dashes.
pub struct Arguments<'a> {
    options: Vec<(&'a str, &'a str)>,
    pub operands: Vec<&'a str>,
}

impl<'a> Arguments<'a> {
    pub fn parse(words: &[&'a str]) -> Arguments<'a> {
        let mut arguments = Arguments { options: Vec::new(), operands: Vec::new() };
        let mut words = words.iter().copied().peekable();
        while let Some(word) = words.next() {
            let name = word.trim_start_matches('-');
            if name.len() == word.len() {
                arguments.operands.push(word);
            } else if !word.starts_with("--")
                && name.get(1..).is_some_and(|digits| digits.parse::<u32>().is_ok())
            {
                // As in `-p3`.
                arguments.options.push(name.split_at(1));
            } else if let Some(option) = name.split_once('=') {
                arguments.options.push(option);
            } else {
                let is_switch = SWITCHES.split(' ').any(|switch| switch == name);
                let value = words.next_if(|next| !is_switch && !next.starts_with("--"));
                arguments.options.push((name, value.unwrap_or_default()));
            }
        }
        arguments
    }

    /// `names` are the spellings of one option, separated by spaces.
    pub fn last(&self, names: &str) -> Option<&'a str> {
        self.options
            .iter()
            .rfind(|(name, _)| names.split(' ').any(|own| own == *name))
            .map(|(_, value)| *value)
    }

    pub fn all(&self, names: &str) -> Vec<String> {
        self.options
            .iter()
            .filter(|(name, _)| names.split(' ').any(|own| own == *name))
            .map(|(_, value)| (*value).to_owned())
            .collect()
    }

    fn has(&self, names: &str) -> bool {
        self.last(names).is_some()
    }
}

/// Parses a partition count or replication factor. -1 selects the broker's default.
fn count(topic: &str, text: Option<&str>) -> Result<Option<i32>, String> {
    match text.map(|text| (text, text.parse::<i32>())) {
        None | Some((_, Ok(-1))) => Ok(None),
        Some((_, Ok(count @ 1..))) => Ok(Some(count)),
        Some((text, _)) if text.contains(UNKNOWN) => Err(format!("topic '{topic}': {NOT_KNOWN}")),
        Some((text, _)) => Err(format!("topic '{topic}': invalid count '{text}'")),
    }
}

/// Whether a command or script appears to create topics, users or ACLs.
pub fn mentions_setup(text: &str) -> bool {
    let has_all = |parts: [&str; 2]| parts.iter().all(|part| text.contains(part));
    [
        ["kafka-topics", "--create"],
        ["rpk", " create"],
        ["kafka-configs", "--alter"],
        ["kafka-acls", "--add"],
    ]
    .into_iter()
    .any(has_all)
}

/// Splits `a=1,b=[x,y]`.
fn split_configs(list: &str) -> Vec<String> {
    let mut configs: Vec<String> = Vec::new();
    for item in list.replace(['[', ']'], "").split(',') {
        match configs.last_mut() {
            Some(last) if !item.contains('=') => *last += &format!(",{item}"),
            Some(_) | None => configs.push(item.trim().to_owned()),
        }
    }
    configs
}

/// Returns a field of `SCRAM-SHA-256=[name=alice,password=secret]`.
fn scram_field<'a>(credential: &'a str, name: &str) -> Option<&'a str> {
    credential.split(['[', ']', ',']).find_map(|field| {
        Some(field.trim().strip_prefix(name)?.strip_prefix('=')?.trim_matches('"'))
    })
}
