//! The XML answers of the services, as trees. A document that is cut off or malformed is an error.

use quick_xml::Reader;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::Event;

/// Deeper than any answer of a service.
const MAX_DEPTH: usize = 32;

/// An element without its attributes and its namespace.
#[derive(Debug, Default)]
pub(super) struct Element {
    pub name: String,
    pub text: String,
    pub children: Vec<Element>,
}

impl Element {
    /// The root of a document.
    pub fn parse(document: &[u8]) -> Option<Element> {
        let mut reader = Reader::from_reader(document);
        reader.config_mut().expand_empty_elements = true;
        let mut open = vec![Element::default()];
        while open.len() <= MAX_DEPTH {
            let text = &mut open.last_mut()?.text;
            match reader.read_event().ok()? {
                Event::Start(tag) => {
                    open.push(Element { name: tag.local_name().as_ref().to_owned(), ..Element::default() })
                }
                Event::End(_) => {
                    let closed = open.pop()?;
                    open.last_mut()?.children.push(closed);
                }
                Event::Text(plain) => text.push_str(&plain),
                Event::CData(plain) => text.push_str(&plain),
                Event::GeneralRef(name) => match name.resolve_char_ref().ok()? {
                    Some(character) => text.push(character),
                    None => text.push_str(resolve_xml_entity(&name)?),
                },
                Event::Eof => break,
                _ => {}
            }
        }
        let [mut outside] = <[Element; 1]>::try_from(open).ok()?;
        let is_alone = outside.children.len() == 1 && outside.text.trim().is_empty();
        outside.children.pop().filter(|_| is_alone)
    }

    /// The children with this name.
    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &Element> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The text of the first child with this name.
    pub fn text_of(&self, name: &'static str) -> Option<&str> {
        self.all(name).next().map(|child| child.text.as_str())
    }
}
