//! Reads YAML into [`Node`]s with their positions, and resolves aliases and merge keys.
//!
//! `saphyr-parser` provides the events. The tree is built here, because saphyr's loader stops at the first duplicate
//! key, loses the positions of keys, and does not limit the depth. Nothing here recurses deeper than [`DEPTH_MAX`],
//! and no alias can turn a small file into a large tree.

mod aliases;

use std::{borrow::Cow, collections::BTreeMap};

use saphyr_parser::{Event, Marker, Parser, ScalarStyle, ScanError, Tag};

use self::aliases::{copy, measure, merge};
use super::{
    Dialect,
    diagnostic::Report,
    indentation,
    node::{At, Entry, MergeTag, Node, Value},
    scalar,
};

/// The deepest nesting that is read.
const DEPTH_MAX: usize = 48;
/// The maximum number of values in one file. Each alias counts with all values that it stands for, and values with an
/// anchor count twice.
const NODES_MAX: usize = 100_000;

/// The maximum length of a key, in bytes. Messages repeat the keys above a value.
const KEY_BYTES_MAX: usize = 4_096;

/// Reads the documents of a file. The top level of each must be a map.
///
/// After a duplicate key, reading continues. Any other error ends the reading, and the result is `None`.
pub(crate) fn read(
    file: u16,
    text: &str,
    dialect: Dialect,
    report: &mut Report,
) -> Option<Vec<Node>> {
    let documents = Builder::new(file, dialect, report).read(&indentation::repaired(text));
    let failure = match documents {
        Ok(all) => match all.iter().find(|node| !matches!(node.value, Value::Map(_))) {
            Some(node) => fail(
                node.at,
                format!(
                    "the top level must be a map with `services:`, not {}",
                    node.kind_name()
                ),
            ),
            None if all.is_empty() && !dialect.is_compose() => fail(
                At {
                    file,
                    ..At::default()
                },
                "the file is empty: it needs `services:`",
            ),
            None => return Some(all),
        },
        Err(failure) => failure,
    };
    if !report.is_full() {
        report.error(failure.at, "", failure.message);
    }
    None
}

/// The error that ended reading.
struct Failure {
    at: At,
    message: String,
}

/// A list or map that is not closed yet.
struct Frame {
    at: At,
    anchor: usize,
    tag: Option<MergeTag>,
    content: Content,
}

enum Content {
    List(Vec<Node>),
    Map {
        entries: Vec<Entry>,
        /// The line of each key.
        lines: BTreeMap<String, u32>,
        /// The values of merge keys (`<<`).
        merged: Vec<Node>,
        /// The key whose value comes next.
        key: Option<Key>,
    },
}

struct Key {
    name: String,
    at: At,
    is_merge: bool,
}

struct Builder<'a> {
    file: u16,
    report: &'a mut Report,
    frames: Vec<Frame>,
    anchors: BTreeMap<usize, Node>,
    nodes: usize,
    dialect: Dialect,
    documents: Vec<Node>,
}

impl<'a> Builder<'a> {
    fn new(file: u16, dialect: Dialect, report: &'a mut Report) -> Self {
        Self {
            file,
            report,
            frames: Vec::new(),
            anchors: BTreeMap::new(),
            nodes: 0,
            dialect,
            documents: Vec::new(),
        }
    }

    fn read(mut self, text: &str) -> Result<Vec<Node>, Failure> {
        for event in Parser::new_from_str(text) {
            let (event, span) = event.map_err(|error| self.syntax(&error))?;
            let at = self.at(span.start);
            match event {
                Event::SequenceStart(anchor, tag) => {
                    self.open(at, anchor, tag, Content::List(Vec::new()))?;
                }
                Event::MappingStart(anchor, tag) => {
                    self.open(at, anchor, tag, Content::empty_map())?
                }
                Event::SequenceEnd | Event::MappingEnd => self.close()?,
                Event::Scalar(text, style, anchor, tag) => {
                    self.scalar(at, &text, style, anchor, tag.as_deref())?;
                }
                Event::Alias(anchor) => self.alias(at, anchor)?,
                Event::DocumentStart(_)
                    if !self.documents.is_empty() && !self.dialect.is_compose() =>
                {
                    return Err(fail(
                        at,
                        "a second document starts here: a Compose file can have only one",
                    ));
                }
                _ => {}
            }
        }
        Ok(self.documents)
    }

    fn at(&self, marker: Marker) -> At {
        let number = |value: usize| u32::try_from(value).unwrap_or(u32::MAX);
        At {
            file: self.file,
            line: number(marker.line()),
            column: number(marker.col()).saturating_add(1),
        }
    }

    fn syntax(&self, error: &ScanError) -> Failure {
        let at = self.at(*error.marker());
        fail(at, format!("not valid YAML: {}", error.info()))
    }

    fn open(
        &mut self,
        at: At,
        anchor: usize,
        tag: Option<Cow<'_, Tag>>,
        content: Content,
    ) -> Result<(), Failure> {
        let tag = check_tag(at, tag.as_deref())?;
        if self.frames.len() >= DEPTH_MAX {
            return Err(fail(at, format!("nested deeper than {DEPTH_MAX} levels")));
        }
        if let Some(Frame {
            content: Content::Map { key: None, .. },
            ..
        }) = self.frames.last()
        {
            return Err(fail(at, "a key must be a string, not a list or a map"));
        }
        self.frames.push(Frame {
            at,
            anchor,
            tag,
            content,
        });
        Ok(())
    }

    fn close(&mut self) -> Result<(), Failure> {
        let Some(frame) = self.frames.pop() else {
            return Ok(());
        };
        let value = match frame.content {
            Content::List(items) => Value::List(items),
            Content::Map {
                entries,
                lines,
                merged,
                ..
            } => Value::Map(merge(entries, lines, &merged)?),
        };
        self.add(
            Node {
                value,
                at: frame.at,
                tag: frame.tag,
            },
            frame.anchor,
        )
    }

    fn scalar(
        &mut self,
        at: At,
        text: &str,
        style: ScalarStyle,
        anchor: usize,
        tag: Option<&Tag>,
    ) -> Result<(), Failure> {
        let merge_tag = check_tag(at, tag)?;
        let is_text = tag.is_some_and(|tag| tag.is_yaml_core_schema() && tag.suffix == "str");
        let is_plain = style == ScalarStyle::Plain && !is_text;
        if let Some(Frame {
            content: Content::Map {
                key: key @ None, ..
            },
            ..
        }) = self.frames.last_mut()
        {
            if text.len() > KEY_BYTES_MAX {
                return Err(fail(
                    at,
                    format!("a key can have at most {KEY_BYTES_MAX} bytes"),
                ));
            }
            *key = Some(Key {
                name: text.to_owned(),
                at,
                is_merge: is_plain && text == "<<",
            });
            return Ok(());
        }
        let value = match is_plain {
            true if self.dialect.is_compose() => scalar::resolve_as_compose(text),
            true => scalar::resolve(text),
            false => Value::Text(text.to_owned()),
        };
        self.add(
            Node {
                value,
                at,
                tag: merge_tag,
            },
            anchor,
        )
    }

    fn alias(&mut self, at: At, anchor: usize) -> Result<(), Failure> {
        let Some(target) = self.anchors.get(&anchor) else {
            return Err(fail(
                at,
                "this alias refers to a value that is not complete yet",
            ));
        };
        let (count, height) = measure(target);
        if self.frames.len() + height > DEPTH_MAX {
            return Err(fail(
                at,
                format!("nested deeper than {DEPTH_MAX} levels through this alias"),
            ));
        }
        if self.nodes.saturating_add(count) > NODES_MAX {
            return Err(fail(
                at,
                format!("more than {NODES_MAX} values once the aliases are resolved"),
            ));
        }
        let node = copy(target, at, self.report)?;
        if let Some(Frame {
            content: Content::Map { key: None, .. },
            ..
        }) = self.frames.last()
        {
            return Err(fail(at, "a key must be a string, not an alias"));
        }
        self.nodes += count;
        self.add(node, 0)
    }

    /// Adds a complete value to the innermost open list or map.
    fn add(&mut self, node: Node, anchor: usize) -> Result<(), Failure> {
        self.nodes += 1;
        if self.nodes > NODES_MAX {
            return Err(fail(node.at, format!("more than {NODES_MAX} values")));
        }
        if anchor > 0 {
            self.nodes += measure(&node).0;
            self.anchors
                .insert(anchor, copy(&node, node.at, self.report)?);
        }
        let mut repeated = None;
        match self.frames.last_mut().map(|frame| &mut frame.content) {
            None => self.documents.push(node),
            Some(Content::List(items)) => items.push(node),
            Some(Content::Map {
                entries,
                lines,
                merged,
                key,
            }) => {
                let Some(key) = key.take() else {
                    return Err(fail(node.at, "a key must be a string"));
                };
                if key.is_merge {
                    merged.push(node);
                } else if let Some(line) = lines.get(&key.name) {
                    repeated = Some((key, *line));
                } else {
                    lines.insert(key.name.clone(), key.at.line);
                    entries.push(Entry {
                        key: key.name,
                        key_at: key.at,
                        value: node,
                    });
                }
            }
        }
        if let Some((key, line)) = repeated {
            let message = format!("this key is already set in line {line}");
            let path = self.path_of(&key.name);
            self.report.error(key.at, &path, message);
        }
        Ok(())
    }

    /// The path of a key of the innermost map.
    fn path_of(&self, name: &str) -> String {
        let mut path = String::new();
        for frame in &self.frames {
            match &frame.content {
                Content::Map { key: Some(key), .. } => path.push_str(&format!("{}.", key.name)),
                Content::Map { key: None, .. } => {}
                Content::List(items) => {
                    path.truncate(path.trim_end_matches('.').len());
                    path.push_str(&format!("[{}].", items.len()));
                }
            }
        }
        path + name
    }
}

impl Content {
    fn empty_map() -> Self {
        Self::Map {
            entries: Vec::new(),
            lines: BTreeMap::new(),
            merged: Vec::new(),
            key: None,
        }
    }
}

fn fail(at: At, message: impl Into<String>) -> Failure {
    Failure {
        at,
        message: message.into(),
    }
}

fn check_tag(at: At, tag: Option<&Tag>) -> Result<Option<MergeTag>, Failure> {
    match tag {
        Some(tag) if tag.handle == "!" && tag.suffix == "reset" => Ok(Some(MergeTag::Reset)),
        Some(tag) if tag.handle == "!" && tag.suffix == "override" => Ok(Some(MergeTag::Override)),
        Some(tag) if !tag.is_yaml_core_schema() => Err(fail(
            at,
            format!("the tag {}{} is not supported", tag.handle, tag.suffix),
        )),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_anchor_lasts_beyond_its_document_as_in_docker_compose() {
        let mut report = Report::new(Default::default(), vec!["compose.yaml".to_owned()]);
        let text = "x-base: &base {image: web}\n---\nservices: {b: *base}\n";
        let documents = read(0, text, Dialect::Compose, &mut report).unwrap();
        let service = documents[1].under(&["services", "b"]).unwrap();
        assert_eq!(service.text_of("image"), "web");
    }
}
