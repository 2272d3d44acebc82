//! Reads pools in the format of Spark's `fairscheduler.xml`, with Spark's defaults: schedulingMode FIFO,
//! weight 1, minShare 0. In addition, a pool may have limits, reservations, preemption and a server group, which Spark
//! ignores.
//!
//! **Invariant:** if Spark would replace an invalid value with a default, Libra refuses the file instead, so that
//! operators find mistakes at the start and not under load. Parts that Spark never reads only cause a warning.

use std::collections::BTreeMap;
use std::path::Path;

use libra_proto::fields::Field;
use libra_proto::registry::{PoolRecord, SchedulingMode};
use libra_proto::types::PoolName;
use roxmltree::{Document, Node};

use super::binder::shorten;
use super::encoding::decoded;
use super::error::{InvalidValue, Origin};

/// Maximum size of an allocation file, in bytes.
const MAX_FILE_BYTES: u64 = 1 << 20;
/// Maximum number of pools in a file.
const MAX_POOLS: usize = 1_000;
/// Maximum number of ignored parts that a warning lists.
const MAX_NAMED: usize = 10;
/// Elements that only files of Hadoop YARN's fair scheduler have.
const YARN_ELEMENTS: [&str; 7] = [
    "user",
    "userMaxAppsDefault",
    "queueMaxAppsDefault",
    "maxRunningApps",
    "minResources",
    "maxResources",
    "schedulingPolicy",
];

/// The contents of an allocation file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allocations {
    /// The pools, in the order of the file. If the file does not define the pool `default`, this pool is added at the
    /// end.
    pub pools: Vec<PoolRecord>,
    /// Warnings about parts that are ignored, or that Spark and Libra treat differently.
    pub warnings: Vec<String>,
}

/// A mistake in an allocation file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidAllocation {
    /// Number of the line, from 1.
    pub line: u64,
    /// What is wrong, and what is allowed.
    pub problem: String,
}

/// Reads an allocation file. The error contains all mistakes in the file.
pub(super) fn read_file(path: &Path) -> Result<Allocations, Vec<InvalidValue>> {
    let mistake = |line, problem| InvalidValue {
        origin: Origin::File {
            path: path.to_owned(),
            line,
        },
        key: String::new(),
        problem,
    };
    let unreadable = |e: std::io::Error| vec![mistake(None, format!("cannot be read: {e}"))];
    let size = std::fs::metadata(path).map_err(unreadable)?.len();
    if size > MAX_FILE_BYTES {
        let problem = format!("{size} bytes long; allowed: up to {MAX_FILE_BYTES}");
        return Err(vec![mistake(None, problem)]);
    }
    let bytes = std::fs::read(path).map_err(unreadable)?;
    let text = decoded(&bytes).map_err(|problem| vec![mistake(None, problem)])?;
    read_allocations(&text).map_err(|mistakes| {
        let mistakes = mistakes.into_iter();
        mistakes
            .map(|found| mistake(Some(found.line), found.problem))
            .collect()
    })
}

/// Reads the text of an allocation file.
///
/// # Errors
/// All mistakes, in the order of the file. If the text is not valid XML, only the first mistake.
pub fn read_allocations(text: &str) -> Result<Allocations, Vec<InvalidAllocation>> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let document = Document::parse(text).map_err(|error| {
        vec![InvalidAllocation {
            line: error.pos().row.into(),
            problem: format!("not well-formed XML: {error}"),
        }]
    })?;
    let mut reader = AllocationReader {
        document: &document,
        pools: Vec::new(),
        ignored: BTreeMap::new(),
        mistakes: Vec::new(),
    };
    reader.read(document.root_element());
    reader.finish()
}

struct AllocationReader<'a> {
    document: &'a Document<'a>,
    pools: Vec<PoolRecord>,
    /// Ignored parts, each with the line of its first occurrence.
    ignored: BTreeMap<String, u64>,
    mistakes: Vec<InvalidAllocation>,
}

impl AllocationReader<'_> {
    /// Number of the line on which an element, or the first word of a text, begins.
    fn line_of(&self, node: Node<'_, '_>) -> u64 {
        let text = node.text().filter(|_| node.is_text()).unwrap_or_default();
        let blanks = text.len() - text.trim_start().len();
        let position = self.document.text_pos_at(node.range().start + blanks);
        position.row.into()
    }

    fn mistake(&mut self, node: Node<'_, '_>, problem: impl Into<String>) {
        let (line, problem) = (self.line_of(node), problem.into());
        self.mistakes.push(InvalidAllocation { line, problem });
    }

    fn ignore(&mut self, node: Node<'_, '_>, part: String) {
        let line = self.line_of(node);
        self.ignored.entry(part).or_insert(line);
    }

    /// Reads all pools. Finds pools at any depth, as Spark does.
    fn read(&mut self, root: Node<'_, '_>) {
        let mut left = vec![root];
        while let Some(node) = left.pop() {
            if self.pools.len() > MAX_POOLS {
                return self.mistake(node, format!("more than {MAX_POOLS} pools"));
            }
            match node.tag_name().name() {
                "pool" => self.pool(node),
                "queue" => self.mistake(
                    node,
                    "<queue> belongs to Hadoop YARN's fair scheduler; allowed: Spark's format, \
                     <pool name=\"…\">",
                ),
                name => {
                    if name != "allocations" {
                        self.ignore(node, format!("<{}>", shorten(name)));
                    }
                    left.extend(node.children().filter(Node::is_element).rev());
                }
            }
        }
        if self.pools.is_empty() && self.mistakes.is_empty() && !root.has_tag_name("allocations") {
            let name = shorten(root.tag_name().name());
            let problem = format!("<{name}> holds no pools; allowed: one <allocations>");
            self.mistake(root, problem);
        }
    }

    fn pool(&mut self, node: Node<'_, '_>) {
        let name = node.attribute("name").unwrap_or_default();
        let is_taken = self.pools.iter().any(|pool| pool.name == name);
        if let Err(invalid) = name.parse::<PoolName>() {
            self.mistake(node, format!("a pool needs a name: {}", invalid.allowed));
        } else if is_taken {
            let problem = format!("pool `{name}` is given twice; allowed: once");
            self.mistake(node, problem);
        }
        let mut pool = PoolRecord::named(name);
        pool.set_scheduling_mode(SchedulingMode::Fifo);
        self.ignore_attributes(node, "pool");
        let mut present = Vec::new();
        for child in node.children() {
            let name = child.tag_name().name();
            let text = child.text().unwrap_or_default().trim();
            if child.is_text() && !text.is_empty() {
                self.ignore(child, format!("text `{}`", shorten(text)));
            } else if name == "pool" || name == "queue" {
                let problem = format!(
                    "<{name}> in <pool> belongs to Hadoop YARN's fair scheduler; allowed: Spark's \
                     format, in which pools are not nested"
                );
                self.mistake(child, problem);
            } else if present.contains(&name) {
                let problem = format!("<{name}> is given twice in one pool; allowed: once");
                self.mistake(child, problem);
            } else if let Some(field) = PoolRecord::allocation_fields().find(|it| it.name == name) {
                present.push(name);
                self.value(&mut pool, child, field);
            } else if child.is_element() {
                self.ignore(child, format!("<{}>", shorten(name)));
            }
        }
        self.pools.push(pool);
    }

    fn value(&mut self, pool: &mut PoolRecord, node: Node<'_, '_>, field: &Field<PoolRecord>) {
        let name = field.name;
        self.ignore_attributes(node, name);
        if let Some(inner) = node.first_element_child() {
            let tag = shorten(inner.tag_name().name());
            let problem = format!("<{tag}> is not allowed in <{name}>; allowed: one value");
            return self.mistake(inner, problem);
        }
        let texts = node.children().filter(Node::is_text);
        let text: String = texts.filter_map(|text| text.text()).collect();
        if let Err(problem) = set(pool, field, text.trim()) {
            self.mistake(node, problem);
        }
    }

    fn ignore_attributes(&mut self, node: Node<'_, '_>, name: &str) {
        for attribute in node.attributes() {
            if (name, attribute.name()) != ("pool", "name") {
                let key = shorten(attribute.name());
                self.ignore(node, format!("attribute `{key}` of <{name}>"));
            }
        }
    }

    fn finish(mut self) -> Result<Allocations, Vec<InvalidAllocation>> {
        if !self.mistakes.is_empty() {
            return Err(self.mistakes);
        }
        let warnings = ignored_parts(&self.ignored).into_iter().collect();
        if !self.pools.iter().any(|pool| pool.name == "default") {
            // The file does not define the pool `default`, so Libra adds it as a FAIR pool. If the pool were FIFO, a
            // file that only defines a pool for one team would make all other statements run one by one.
            self.pools.push(PoolRecord::named("default"));
        }
        Ok(Allocations {
            pools: self.pools,
            warnings,
        })
    }
}

/// Returns a warning that lists the parts that neither Spark nor Libra reads. `None` if there are none.
fn ignored_parts(ignored: &BTreeMap<String, u64>) -> Option<String> {
    let mut parts: Vec<_> = ignored.iter().collect();
    parts.sort_by_key(|(_, line)| **line);
    let named = parts.iter().take(MAX_NAMED);
    let named: Vec<_> = named
        .map(|(part, line)| format!("{part} (line {line})"))
        .collect();
    let more = match parts.len().saturating_sub(MAX_NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    let is_yarns = |name: &&str| ignored.contains_key(&format!("<{name}>"));
    let format = if YARN_ELEMENTS.iter().any(is_yarns) {
        "; the file seems to be in the format of Hadoop YARN's fair scheduler"
    } else {
        ""
    };
    let elements: Vec<_> = PoolRecord::allocation_fields().map(|it| it.name).collect();
    (!named.is_empty()).then(|| {
        format!(
            "has parts that both Libra and Spark ignore: {}{more}{format}; a pool supports <{}>",
            named.join(", "),
            elements.join(">, <")
        )
    })
}

fn set(pool: &mut PoolRecord, field: &Field<PoolRecord>, text: &str) -> Result<(), String> {
    let name = field.name;
    field.set_text(pool, text).map_err(|allowed| {
        let format = if name == "weight" && text.contains('.') && text.parse::<f64>().is_ok() {
            " in Spark's format (decimals belong to Hadoop YARN's fair scheduler)"
        } else {
            ""
        };
        format!(
            "pool `{}`: <{name}> `{}` is not allowed; allowed: {allowed}{format}",
            pool.name,
            shorten(text)
        )
    })
}

#[cfg(test)]
mod tests;
