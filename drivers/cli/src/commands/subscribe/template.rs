//! Parses the template of `sub --format`, such as `{time} {topic} {payload}`, and fills it in for
//! each received message.

use std::io::Write;

use tidings::Delivery;

use crate::terminal::format;
use crate::values::names::shown;
use crate::values::payload;

const FIELDS: &str =
    "the fields are {topic}, {time}, {publisher}, {name}, {epoch}, {seq}, {late} and {payload}";

/// Literal text and fields of a fact, such as `{time} {topic} {payload}`.
#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Copy, Debug)]
enum Part {
    Literal(char),
    Topic,
    Time,
    Publisher,
    Name,
    /// The name and the start of the id, because names can be reused.
    Author,
    Epoch,
    Seq,
    Late,
    Payload,
}

const TOKENS: &[(&str, Part)] = &[
    ("{{", Part::Literal('{')),
    ("}}", Part::Literal('}')),
    ("\\\\", Part::Literal('\\')),
    ("\\t", Part::Literal('\t')),
    ("\\n", Part::Literal('\n')),
    ("{topic}", Part::Topic),
    ("{time}", Part::Time),
    ("{publisher}", Part::Publisher),
    ("{name}", Part::Name),
    ("{epoch}", Part::Epoch),
    ("{seq}", Part::Seq),
    ("{number}", Part::Seq),
    ("{late}", Part::Late),
    ("{payload}", Part::Payload),
];

impl Template {
    /// The default template: the payload, optionally preceded by the author and the topic.
    pub(crate) fn plain(with_author: bool, with_topic: bool) -> Self {
        let mut parts = Vec::new();
        if with_author {
            parts.extend([Part::Author, Part::Literal(':'), Part::Literal(' ')]);
        }
        if with_topic {
            parts.extend([Part::Topic, Part::Literal(' ')]);
        }
        parts.push(Part::Payload);
        Self(parts)
    }

    pub(crate) fn parse(mut text: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        while let Some(first) = text.chars().next() {
            let (length, part) = match TOKENS.iter().find(|(token, _)| text.starts_with(token)) {
                Some((token, part)) => (token.len(), *part),
                None if first == '{' => {
                    let field = text.split_inclusive('}').next().unwrap_or(text);
                    return Err(format!(
                        "unknown field {field}; {FIELDS}, and {{{{ is a brace"
                    ));
                }
                None => (first.len_utf8(), Part::Literal(first)),
            };
            parts.push(part);
            text = &text[length..];
        }
        // `--format json` would otherwise print that word in place of every fact.
        if parts.iter().all(|part| matches!(part, Part::Literal(_))) {
            return Err(format!("the template has no field; {FIELDS}"));
        }
        Ok(Self(parts))
    }

    /// Appends the line for `fact`. For a `terminal`, control characters in the fact are escaped.
    /// A line that names its publisher escapes line ends, so that no fact can forge another's line.
    pub(crate) fn write(&self, out: &mut Vec<u8>, fact: &Delivery, terminal: bool) {
        let is_naming = |part: &Part| matches!(part, Part::Publisher | Part::Name | Part::Author);
        let names_publisher = self.0.iter().any(is_naming);
        let escape = if terminal {
            format::printable
        } else {
            format::one_line
        };
        for part in &self.0 {
            let start = out.len();
            // Writing into memory cannot fail.
            part.write(out, fact).ok();
            if (terminal || names_publisher) && matches!(part, Part::Topic | Part::Payload) {
                let field = out.split_off(start);
                out.extend(escape(&String::from_utf8_lossy(&field)).bytes());
            }
        }
        out.push(b'\n');
    }
}

impl Part {
    fn write(self, out: &mut Vec<u8>, fact: &Delivery) -> std::io::Result<()> {
        match self {
            Self::Literal(c) => write!(out, "{c}"),
            Self::Topic => write!(out, "{}", fact.topic()),
            Self::Time => write!(out, "{}", format::utc(fact.published_at().as_millis())),
            Self::Publisher => write!(out, "{}", fact.publisher()),
            Self::Name => write!(out, "{}", shown(fact.name().unwrap_or("-"))),
            Self::Author => {
                let id = fact.publisher().to_string();
                match fact.name().map(shown) {
                    Some(name) => write!(out, "{name} ({id:.8}…)"),
                    None => write!(out, "{id:.8}…"),
                }
            }
            Self::Epoch => match fact.epoch() {
                Some(epoch) => write!(out, "{epoch}"),
                None => write!(out, "-"),
            },
            Self::Seq => write!(out, "{}", fact.seq()),
            Self::Late => write!(out, "{}", fact.late()),
            Self::Payload => {
                payload::write_plain(out, fact.payload());
                Ok(())
            }
        }
    }
}
