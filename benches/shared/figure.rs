//! The lines in which a benchmark reports its results to `benches/all`. `tests/lib/figures.py` reads them.

/// A `name` of the form `ROW; COLUMN` is a cell of a table with several columns.
pub fn figure(name: &str, value: f64) {
    assert!(value.is_finite(), "{name} is {value}");
    println!("figure: {name} = {value}");
}
