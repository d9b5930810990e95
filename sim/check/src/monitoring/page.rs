//! A strict reader of Prometheus' text format.

use std::collections::{BTreeMap, BTreeSet};

/// The samples of a page of metrics, by series: `name` or `name{label="value",...}`.
#[derive(Clone, Debug, Default)]
pub struct Page(BTreeMap<String, Sample>);

#[derive(Clone, Copy, Debug)]
struct Sample {
    value: f64,
    is_gauge: bool,
}

impl Page {
    /// Reads a page. The error says what is wrong with its form.
    pub fn parse(text: &str) -> Result<Page, String> {
        let (mut page, mut families) = (Page::default(), BTreeSet::new());
        let (mut family, mut kind, mut histogram) = ("", "", Histogram::default());
        for line in text.strip_suffix('\n').ok_or("no newline at the end")?.split('\n') {
            let wrong = |what: &str| format!("{what}: `{line}`");
            if let Some(help) = line.strip_prefix("# HELP ") {
                (family, kind) = (help.split(' ').next().unwrap_or_default(), "");
                families.insert(family).then_some(()).ok_or_else(|| wrong("a repeated family"))?;
                continue;
            }
            let (series, value) = line.rsplit_once(' ').ok_or_else(|| wrong("no value"))?;
            if series.strip_prefix("# TYPE ") == Some(family) {
                kind = value;
                continue;
            }
            let value: f64 = value.parse().map_err(|_| wrong("not a number"))?;
            let (name, labels) = series.split_at(series.find('{').unwrap_or(series.len()));
            match (kind, name.strip_prefix(family)) {
                ("gauge", Some("")) => {}
                ("counter", Some("")) if value >= 0.0 => {}
                ("histogram", Some(part)) => {
                    histogram.add(part, labels, value).ok_or_else(|| wrong("an inconsistent histogram"))?;
                }
                _ => return Err(wrong("a sample that does not fit its family")),
            }
            if page.0.insert(series.to_owned(), Sample { value, is_gauge: kind == "gauge" }).is_some() {
                return Err(wrong("a repeated series"));
            }
        }
        Ok(page)
    }

    pub fn get(&self, series: &str) -> Option<f64> {
        self.0.get(series).map(|sample| sample.value)
    }

    /// The series that begin with `prefix`.
    pub fn series<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        let all = self.0.range(prefix.to_owned()..).map(|(series, sample)| (series.as_str(), sample.value));
        all.take_while(move |(series, _)| series.starts_with(prefix))
    }

    /// The sum of the series that begin with `prefix`.
    pub fn sum(&self, prefix: &str) -> f64 {
        self.series(prefix).map(|(_, value)| value).sum()
    }

    /// A counter or a part of a histogram that is smaller than on an `earlier` page of the same process.
    pub fn decreased(&self, earlier: &Page) -> Option<String> {
        let mut counted = earlier.0.iter().filter(|(_, sample)| !sample.is_gauge && sample.value > 0.0);
        let found = counted.find(|(series, sample)| self.get(series).is_some_and(|now| now < sample.value));
        found.map(|(series, _)| series.clone())
    }
}

/// The lines of one histogram so far.
#[derive(Default)]
struct Histogram {
    bound: f64,
    count: f64,
    /// The least and the greatest sum that the buckets allow.
    sums: (f64, f64),
}

impl Histogram {
    /// `None` if the line contradicts the earlier ones.
    fn add(&mut self, part: &str, labels: &str, value: f64) -> Option<()> {
        let is_right = match part {
            "_bucket" => {
                let bound: f64 = labels.rsplit_once("le=\"")?.1.strip_suffix("\"}")?.parse().ok()?;
                let added = value - self.count;
                if added > 0.0 {
                    self.sums = (self.sums.0 + added * self.bound, self.sums.1 + added * bound);
                }
                self.count = value;
                added >= 0.0 && bound > std::mem::replace(&mut self.bound, bound)
            }
            "_sum" => self.bound.is_infinite() && (self.sums.0 - 1e-6..=self.sums.1 + 1e-6).contains(&value),
            "_count" => value == std::mem::take(self).count,
            _ => false,
        };
        is_right.then_some(())
    }
}

#[cfg(test)]
mod tests {
    use super::Page;

    const PAGE: &str = "# HELP a A.\n# TYPE a counter\na{x=\"1\"} 3\n# HELP h H.\n# TYPE h histogram\n\
                        h_bucket{le=\"1\"} 2\nh_bucket{le=\"+Inf\"} 2\nh_sum 1.5\nh_count 2\n";

    #[test]
    fn malformed_pages_are_refused() {
        assert_eq!(Page::parse(PAGE).map(|page| page.sum("a{")), Ok(3.0));
        let changes =
            [("Inf\"} 2", "Inf\"} 1"), ("1.5", "2.5"), ("count 2", "count 3"), ("TYPE a", "TYPE b")];
        for (right, wrong) in changes {
            assert!(Page::parse(&PAGE.replace(right, wrong)).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_counter_that_decreases_is_found() {
        let [first, second] =
            [PAGE, &PAGE.replace("} 3", "} 2")].map(|text| Page::parse(text).expect("valid"));
        assert_eq!(second.decreased(&first).as_deref(), Some("a{x=\"1\"}"));
        assert_eq!(first.decreased(&second), None);
    }
}
