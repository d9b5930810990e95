//! The listing of a folder, page by page.
//!
//! A listing that is too short makes an old state look like the latest, so each page must say whether it is the last.
//! The library takes any XML for an empty last page, and refuses a whole page for one unusual name of another program.

use std::collections::BTreeSet;

use super::Service;
use super::xml::Element;

/// Bounds of a listing that does not end. A section of a backup has about 10,000 objects.
const MAX_PAGES: usize = 100_000;
const MAX_NAMES: usize = 1_000_000;

/// The names of objects and folders that are directly in a folder.
#[derive(Default)]
pub(super) struct Listing {
    pub names: BTreeSet<String>,
    tokens: BTreeSet<String>,
}

/// The full names on a page, and the token of the next one.
type Page<'a> = (Vec<Option<&'a str>>, Option<&'a str>);

impl Listing {
    /// Adds a page of the folder `prefix`. Returns the token of the next page. Errors: what is wrong with the page.
    pub fn add(&mut self, service: Service, prefix: &str, page: &[u8]) -> Result<Option<String>, String> {
        let root = Element::parse(page).ok_or("it is not a complete XML document")?;
        let (keys, next) = match (service, root.name.as_str()) {
            (Service::S3 | Service::Google, "ListBucketResult") => s3_page(&root)?,
            (Service::Azure, "EnumerationResults") => azure_page(&root)?,
            (_, "Error") => return Err(format!("it is the error {:?}", root.text_of("Code").unwrap_or(""))),
            (_, other) => return Err(format!("it is a document of type {other:?}")),
        };
        if let Some(other) = root.text_of("Prefix").filter(|other| !other.is_empty() && *other != prefix) {
            return Err(format!("it lists the folder {other:?}"));
        }
        for key in keys {
            let key = key.ok_or("an entry has no name")?;
            let inside = key.strip_prefix(prefix).ok_or_else(|| format!("{key:?} is not in the folder"))?;
            // Some tools store an empty object for the folder itself.
            self.names.extend(inside.split('/').next().filter(|name| !name.is_empty()).map(str::to_owned));
        }
        let is_repeated = next.is_some_and(|next| !self.tokens.insert(next.to_owned()));
        if is_repeated || self.tokens.len() > MAX_PAGES || self.names.len() > MAX_NAMES {
            return Err("its pages do not end".to_owned());
        }
        Ok(next.map(str::to_owned))
    }
}

/// The answer to ListObjectsV2.
fn s3_page(root: &Element) -> Result<Page<'_>, &'static str> {
    let objects = root.all("Contents").map(|object| object.text_of("Key"));
    let keys: Vec<_> = objects.chain(root.all("CommonPrefixes").map(|it| it.text_of("Prefix"))).collect();
    // Services differ in whether they count folders.
    if root.text_of("KeyCount").and_then(|count| count.trim().parse().ok()) > Some(keys.len()) {
        return Err("it has fewer entries than it counts");
    }
    let next = root.text_of("NextContinuationToken").filter(|token| !token.is_empty());
    match (root.text_of("IsTruncated").map(|it| it.trim().to_ascii_lowercase()).as_deref(), next) {
        (_, Some(_)) | (Some("false"), None) => Ok((keys, next)),
        (Some("true"), None) => Err("it is truncated, but names no next page"),
        _ => Err("it does not say whether it is complete"),
    }
}

/// The answer to List Blobs.
fn azure_page(root: &Element) -> Result<Page<'_>, &'static str> {
    let blobs = root.all("Blobs").next().ok_or("it has no list of blobs")?;
    let keys = blobs.all("Blob").chain(blobs.all("BlobPrefix")).map(|it| it.text_of("Name")).collect();
    let next = root.text_of("NextMarker").ok_or("it does not say whether it is complete")?;
    Ok((keys, Some(next).filter(|marker| !marker.trim().is_empty())))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: &str = "<IsTruncated>false</IsTruncated>";

    fn s3(content: &str) -> String {
        format!(
            "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"http://x/\">{content}</ListBucketResult>\n"
        )
    }

    fn azure(content: &str) -> String {
        format!("\u{feff}<?xml version=\"1.0\"?><EnumerationResults a=\"b\">{content}</EnumerationResults>")
    }

    #[test]
    fn pages_are_joined() {
        let mut listing = Listing::default();
        let mut add = |service, page: String| listing.add(service, "a&/", page.as_bytes());
        let object = |key: &str| format!("<Contents><Key>a&amp;/{key}</Key><Owner/></Contents>");
        let objects = ["", "/", "..", "&#x1;&#34;", "<![CDATA[<]]>", "d"].map(object).concat();
        let next = "<IsTruncated>true</IsTruncated><NextContinuationToken>1=</NextContinuationToken>";
        assert_eq!(add(Service::S3, s3(&(objects + next))), Ok(Some("1=".to_owned())));
        assert!(add(Service::S3, s3(next)).is_err_and(|error| error.contains("do not end")));
        let folder = "<!-- > --><CommonPrefixes><Prefix>a&amp;/d/</Prefix></CommonPrefixes>";
        assert_eq!(add(Service::Google, s3(&format!("{folder}{LAST}"))), Ok(None));
        let blobs = "<Blobs><BlobPrefix><Name>a&amp;/e/</Name></BlobPrefix></Blobs>";
        assert_eq!(add(Service::Azure, azure(&format!("{blobs}<NextMarker />"))), Ok(None));
        assert_eq!(
            add(Service::Azure, azure("<Blobs/><NextMarker>m</NextMarker>")),
            Ok(Some("m".to_owned()))
        );
        assert_eq!(Vec::from_iter(listing.names), ["\u{1}\"", "..", "<", "d", "e"]);
    }

    #[test]
    fn no_other_answer_passes_for_the_last_page() {
        let refusal =
            |service, page: &str| Listing::default().add(service, "p/", page.as_bytes()).expect_err(page);
        for (page, reason) in [
            (s3("<IsTruncated>true</IsTruncated>"), "no next page"),
            (s3("<IsTruncated>true</IsTruncated><NextContinuationToken/>"), "no next page"),
            (s3(""), "whether it is complete"),
            (s3(&format!("{LAST}<KeyCount>1</KeyCount>")), "fewer entries"),
            (s3(&format!("{LAST}<Prefix>q/</Prefix>")), "lists the folder"),
            (s3(&format!("{LAST}<Contents><Key>q/a</Key></Contents>")), "not in the folder"),
            (s3(&format!("{LAST}<Contents/>")), "no name"),
            (s3(LAST) + "<Error/>", "XML"),
            ("<Error><Code>SlowDown</Code></Error>".to_owned(), "SlowDown"),
            ("<html></html>".to_owned(), "html"),
            ("<a>".repeat(100_000), "XML"),
        ] {
            assert!(refusal(Service::S3, &page).contains(reason), "{page}");
        }
        assert!(refusal(Service::Azure, &azure("<Blobs/>")).contains("whether it is complete"));
        assert!(refusal(Service::Azure, &azure("<NextMarker/>")).contains("no list"));
        let whole = s3(LAST);
        for length in 0..whole.trim_end().len() {
            refusal(Service::S3, &whole[..length]);
        }
    }
}
