//! Adds a counter to each block, closure and match arm, and to each statement after an await. Every line keeps its
//! number.

use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// `source` with calls of `method` on the elements of the array `counters`, and for each of them `FUNCTION FIRST_LINE LAST_LINE`.
pub fn add_counters(source: &str, counters: &str, method: &str) -> (String, Vec<String>) {
    let mut found =
        Blocks { counters, method, function: None, awaits: 0, table: Vec::new(), insertions: Vec::new() };
    // The compiler reports syntax errors better.
    if let Ok(file) = syn::parse_str(source) {
        found.visit_file(&file);
    }
    found.insertions.sort_by_key(|(offset, _)| *offset);
    let (mut text, mut copied) = (String::new(), 0);
    for (offset, insertion) in &found.insertions {
        text.extend([&source[copied..*offset], insertion]);
        copied = *offset;
    }
    (text + &source[copied..], found.table)
}

struct Blocks<'a> {
    counters: &'a str,
    method: &'a str,
    /// `None` in code that the compiler evaluates.
    function: Option<String>,
    awaits: usize,
    table: Vec<String>,
    insertions: Vec<(usize, String)>,
}

fn is_test_only(attributes: &[syn::Attribute]) -> bool {
    let is_test = |list: &syn::MetaList| list.path.is_ident("cfg") && list.tokens.to_string() == "test";
    attributes.iter().any(|it| it.path().is_ident("test") || it.meta.require_list().is_ok_and(is_test))
}

impl Blocks<'_> {
    /// Inserts the counter of the code from `first` to `last`.
    fn count(&mut self, offset: usize, first: Span, last: Span) {
        let Some(function) = &self.function else { return };
        self.insertions
            .push((offset, format!(" {}[{}].{}(); ", self.counters, self.table.len(), self.method)));
        self.table.push(format!("{function} {} {}", first.start().line, last.end().line));
    }

    /// Visits the body of an arm or a closure, which becomes a block unless it is one. Its counter belongs to `function`.
    fn visit_body(&mut self, body: &syn::Expr, function: Option<String>) {
        let span = body.span();
        let needs_braces = function.is_some() && !matches!(body, syn::Expr::Block(_));
        if needs_braces {
            self.insertions.push((span.byte_range().start, "{".to_owned()));
            let outer = std::mem::replace(&mut self.function, function);
            self.count(span.byte_range().start, span, span);
            self.function = outer;
            self.insertions.push((span.byte_range().end, "}".to_owned()));
        }
        self.visit_expr(body);
    }

    fn visit_function(
        &mut self,
        attributes: &[syn::Attribute],
        signature: &syn::Signature,
        body: &syn::Block,
    ) {
        if signature.constness.is_none() && !is_test_only(attributes) {
            let outer = self.function.replace(signature.ident.to_string());
            self.visit_block(body);
            self.function = outer;
        }
    }
}

impl Visit<'_> for Blocks<'_> {
    fn visit_item(&mut self, item: &syn::Item) {
        match item {
            syn::Item::Fn(it) => self.visit_function(&it.attrs, &it.sig, &it.block),
            syn::Item::Mod(syn::ItemMod { attrs, .. })
            | syn::Item::Impl(syn::ItemImpl { attrs, .. })
            | syn::Item::Trait(syn::ItemTrait { attrs, .. })
                if !is_test_only(attrs) =>
            {
                let outer = self.function.take();
                visit::visit_item(self, item);
                self.function = outer;
            }
            _ => {}
        }
    }

    fn visit_impl_item_fn(&mut self, it: &syn::ImplItemFn) {
        self.visit_function(&it.attrs, &it.sig, &it.block);
    }

    fn visit_trait_item_fn(&mut self, it: &syn::TraitItemFn) {
        it.default.iter().for_each(|body| self.visit_function(&it.attrs, &it.sig, body));
    }

    fn visit_expr(&mut self, expression: &syn::Expr) {
        self.awaits += usize::from(matches!(expression, syn::Expr::Await(_)));
        match expression {
            syn::Expr::Const(_) => {}
            syn::Expr::Repeat(array) => self.visit_expr(&array.expr),
            _ => visit::visit_expr(self, expression),
        }
    }

    fn visit_type(&mut self, _: &syn::Type) {}

    fn visit_generic_argument(&mut self, _: &syn::GenericArgument) {}

    fn visit_block(&mut self, block: &syn::Block) {
        let (open, close) = (block.brace_token.span.open(), block.brace_token.span.close());
        // Inner attributes must stay first, and are no part of a statement.
        let first = block.stmts.first().map_or(close, Spanned::span);
        self.count(first.byte_range().start, open, close);
        let mut awaits = self.awaits;
        for statement in &block.stmts {
            if std::mem::replace(&mut awaits, self.awaits) != self.awaits {
                let span = statement.span();
                self.count(span.byte_range().start, span, close);
            }
            self.visit_stmt(statement);
        }
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        self.visit_body(&arm.body, self.function.clone());
    }

    fn visit_expr_closure(&mut self, closure: &syn::ExprClosure) {
        self.visit_body(&closure.body, self.function.as_ref().map(|function| format!("{function}::closure")));
    }
}
