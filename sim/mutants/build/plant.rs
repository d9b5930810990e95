//! Mechanical bugs, which measure the search (`sim/planted/run`). `../switches.rs` turns one of them on at run time.
//!
//! A bug's number is a hash of the seed, its function and its text. The sample has the lowest numbers of each kind, so
//! a change of the code leaves most of it as it was.

use std::collections::BTreeMap;
use std::ops::Range;

use proc_macro2::{Span, TokenStream};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Expr, Stmt};

use crate::edits::{Edits, Layer};
use crate::syntax::{comparison, conditions, configurations, contains, is_lazy};

/// The kinds of bugs, and how many of each a sample has.
const SAMPLE: [(&str, usize); 5] =
    [("condition", 80), ("comparison", 55), ("call", 70), ("sync", 15), ("swap", 30)];
/// Parts of the paths of files that are not the server: the operator's commands, and what only tests use.
const OTHER_FILES: [&str; 6] = ["src/cli/", "internals", "fuzzing", "inspect", "allocations", "observe"];
/// Parts of code that serves the simulator, or that has a bug already.
const OTHER_CODE: [&str; 7] = ["observ", "inspect", "gauges", "mutant", "buggify", "planted", "crash"];

pub struct Bug {
    pub file: String,
    pub lines: (usize, usize),
    kind: &'static str,
    number: u32,
    /// The change in words.
    pub about: String,
    code: Range<usize>,
    layer: Layer,
    /// The text before and after the code. `NUMBER` stands for the bug's number.
    around: (String, &'static str),
}

impl Bug {
    pub fn name(&self) -> String {
        format!("{}-{:08x}", self.kind, self.number)
    }

    pub fn plant(&self, edits: &mut Edits) {
        let before = self.around.0.replacen("NUMBER", &self.number.to_string(), 1);
        edits.wrap(self.code.clone(), self.layer, before, self.around.1);
    }
}

/// The sample of this seed, from all bugs that the files allow. Each file is a path, a text and its syntax.
pub fn sample<'a>(seed: &str, files: impl Iterator<Item = (&'a str, &'a str, &'a syn::File)>) -> Vec<Bug> {
    let mut bugs = Vec::new();
    for (file, source, syntax) in files.filter(|(file, ..)| !OTHER_FILES.iter().any(|it| file.contains(it))) {
        let function = String::new();
        Finder { seed, file, source, function, repeats: BTreeMap::new(), bugs: &mut bugs }.visit_file(syntax);
    }
    bugs.sort_by_key(|bug| bug.number);
    let mut left = BTreeMap::from(SAMPLE);
    bugs.retain(|bug| left.get_mut(bug.kind).filter(|left| **left > 0).map(|left| *left -= 1).is_some());
    bugs
}

struct Finder<'a> {
    seed: &'a str,
    file: &'a str,
    source: &'a str,
    function: String,
    /// How often each description has occurred in the file.
    repeats: BTreeMap<String, u32>,
    bugs: &'a mut Vec<Bug>,
}

/// FNV-1a, with the high bits folded in.
fn hash(text: &str) -> u32 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = text.bytes().fold(0xcbf2_9ce4_8422_2325, step).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (hash >> 32) as u32
}

/// A statement that can be left out: a call, or an assignment to a field or through a reference.
fn effect(statement: &Stmt) -> Option<&Expr> {
    let Stmt::Expr(expression, Some(_)) = statement else { return None };
    let has_effect = match expression {
        Expr::Call(_) | Expr::MethodCall(_) | Expr::Await(_) | Expr::Try(_) | Expr::Binary(_) => true,
        Expr::Assign(assignment) => {
            matches!(*assignment.left, Expr::Field(_) | Expr::Unary(_) | Expr::Index(_))
        }
        _ => false,
    };
    has_effect.then_some(expression)
}

/// Whether the order of this statement and the next one can matter, because it waits or may fail.
fn may_be_interrupted(expression: &Expr) -> bool {
    contains(expression, |it| matches!(it, Expr::Await(_) | Expr::Try(_)))
}

fn is_sync(expression: &Expr) -> bool {
    contains(
        expression,
        |it| matches!(it, Expr::MethodCall(call) if call.method.to_string().starts_with("sync")),
    )
}

impl Finder<'_> {
    fn text(&self, span: Span) -> &str {
        &self.source[span.byte_range()]
    }

    fn is_other_code(&self, span: Span) -> bool {
        OTHER_CODE.iter().any(|part| self.text(span).contains(part))
    }

    /// The code on one line, without its comments.
    fn flattened(&self, span: Span) -> String {
        self.text(span).parse::<TokenStream>().expect("parsed before").to_string()
    }

    fn add(
        &mut self,
        kind: &'static str,
        change: &str,
        span: Span,
        layer: Layer,
        around: (String, &'static str),
    ) {
        let code = self.text(span).split_whitespace().collect::<Vec<_>>().join(" ");
        if self.is_other_code(span) || code.starts_with('#') || around.0.contains('\n') {
            return;
        }
        let about = format!("in {}, {change}: {code}", self.function);
        let repeat = self.repeats.entry(about.clone()).and_modify(|count| *count += 1).or_default();
        let number = hash(&format!("{} {} {about} {repeat}", self.seed, self.file));
        let (file, lines) = (self.file.to_owned(), (span.start().line, span.end().line));
        self.bugs.push(Bug { file, lines, kind, number, about, code: span.byte_range(), layer, around });
    }

    /// An operand of `&&` or `||` no longer matters. A condition that stands alone gets either value.
    fn drop_conditions(&mut self, expression: &Expr) {
        for (condition, operator) in conditions(expression, None) {
            let span = condition.span();
            let value =
                operator.map_or(hash(self.text(span)).is_multiple_of(2), |it| matches!(it, BinOp::And(_)));
            let around = (format!("crate::switches::force(NUMBER, {value}, "), ")");
            self.add("condition", &format!("always {value}"), span, Layer::PlantedBranch, around);
        }
    }

    /// Swaps `<` with `<=`, or `>` with `>=`.
    fn shift(&mut self, both: &syn::ExprBinary, method: &str) {
        let ordering = if matches!(method, "is_lt" | "is_ge") { "Less" } else { "Greater" };
        let around = (format!("crate::switches::shift(NUMBER, std::cmp::Ordering::{ordering}, "), ")");
        let change = format!("equal counts as {}", ordering.to_lowercase());
        self.add("comparison", &change, both.span(), Layer::PlantedOrdering, around);
    }

    fn swap(&mut self, first: &Stmt, second: &Stmt) {
        let swapped = format!("{} {}", self.flattened(second.span()), self.flattened(first.span()));
        let around = (format!("if crate::switches::is_on(NUMBER) {{ {swapped} }} else {{ "), " }");
        let span = first.span().join(second.span()).expect("in one file");
        self.add("swap", "swapped", span, Layer::PlantedBranch, around);
    }

    fn visit_function(
        &mut self,
        attributes: &[syn::Attribute],
        signature: &syn::Signature,
        body: &syn::Block,
    ) {
        let is_plain = signature.constness.is_none() && configurations(attributes).next().is_none();
        if is_plain && !self.is_other_code(signature.ident.span()) {
            let outer = std::mem::replace(&mut self.function, signature.ident.to_string());
            self.visit_block(body);
            self.function = outer;
        }
    }
}

impl Visit<'_> for Finder<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Fn(it) => self.visit_function(&it.attrs, &it.sig, &it.block),
            syn::Item::Mod(syn::ItemMod { attrs, .. }) | syn::Item::Impl(syn::ItemImpl { attrs, .. })
                if configurations(attrs).next().is_none() =>
            {
                visit::visit_item(self, item)
            }
            _ => {}
        }
    }

    fn visit_impl_item(&mut self, item: &syn::ImplItem) {
        if let syn::ImplItem::Fn(it) = item {
            self.visit_function(&it.attrs, &it.sig, &it.block);
        }
    }

    fn visit_expr(&mut self, expression: &Expr) {
        if let Some((both, method)) = comparison(expression) {
            self.shift(both, method);
        }
        match expression {
            Expr::Const(_) | Expr::Repeat(_) => {}
            Expr::If(choice) if self.is_other_code(choice.cond.span()) => {}
            Expr::Binary(both) if is_lazy(&both.op) => {
                self.drop_conditions(expression);
                conditions(expression, None)
                    .into_iter()
                    .for_each(|(condition, _)| self.visit_expr(condition));
            }
            Expr::If(choice) if !matches!(&*choice.cond, Expr::Binary(both) if is_lazy(&both.op)) => {
                self.drop_conditions(&choice.cond);
                visit::visit_expr(self, expression);
            }
            _ => visit::visit_expr(self, expression),
        }
    }

    fn visit_type(&mut self, _: &syn::Type) {}

    fn visit_generic_argument(&mut self, _: &syn::GenericArgument) {}

    fn visit_block(&mut self, block: &syn::Block) {
        for (position, statement) in block.stmts.iter().enumerate() {
            if self.text(statement.span()).starts_with("#[cfg") {
                continue;
            }
            if let Some(expression) = effect(statement) {
                let kind = if is_sync(expression) { "sync" } else { "call" };
                let around = ("if !crate::switches::is_on(NUMBER) { ".to_owned(), " }");
                self.add(kind, "removed", statement.span(), Layer::PlantedBranch, around);
                if let Some(next) = block.stmts.get(position + 1)
                    && effect(next).is_some_and(|it| may_be_interrupted(it) || may_be_interrupted(expression))
                    && !self.text(next.span()).starts_with('#')
                {
                    self.swap(statement, next);
                }
            }
            self.visit_stmt(statement);
        }
    }
}
