//! As much of XML as the answers of the services need. A document that is cut off or malformed is an error.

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
        let mut rest = str::from_utf8(document).ok()?.trim_start_matches('\u{feff}');
        let mut open = vec![Element::default()];
        while let Some((text, markup)) = rest.split_once('<') {
            unescape(text, &mut open.last_mut()?.text)?;
            rest = if let Some(data) = markup.strip_prefix("![CDATA[") {
                let (data, after) = data.split_once("]]>")?;
                open.last_mut()?.text.push_str(data);
                after
            } else if markup.starts_with("!--") {
                markup.split_once("-->")?.1
            } else if markup.starts_with('?') {
                markup.split_once("?>")?.1
            } else {
                let (tag, after) = markup.split_once('>')?;
                read_tag(tag, &mut open)?;
                after
            };
        }
        let [mut outside] = <[Element; 1]>::try_from(open).ok()?;
        let is_alone =
            outside.children.len() == 1 && outside.text.trim().is_empty() && rest.trim().is_empty();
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

/// Opens an element, closes one, or both.
fn read_tag(tag: &str, open: &mut Vec<Element>) -> Option<()> {
    let name = tag.trim_matches('/').split_whitespace().next()?.rsplit(':').next()?;
    if !tag.starts_with('/') {
        open.push(Element { name: name.to_owned(), ..Element::default() });
    }
    if tag.starts_with('/') || tag.ends_with('/') {
        let closed = open.pop().filter(|element| element.name == name)?;
        open.last_mut()?.children.push(closed);
    }
    (open.len() <= MAX_DEPTH).then_some(())
}

fn unescape(mut text: &str, out: &mut String) -> Option<()> {
    while let Some((plain, reference)) = text.split_once('&') {
        let (name, after) = reference.split_once(';')?;
        out.push_str(plain);
        out.push(match name {
            "amp" => '&',
            "lt" => '<',
            "gt" => '>',
            "quot" => '"',
            "apos" => '\'',
            _ => char::from_u32(match name.strip_prefix("#x") {
                Some(digits) => u32::from_str_radix(digits, 16).ok()?,
                None => name.strip_prefix('#')?.parse().ok()?,
            })?,
        });
        text = after;
    }
    out.push_str(text);
    Some(())
}
