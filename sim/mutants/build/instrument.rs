//! Adds a counter to each block, closure and match arm, to each statement after an await, and to each outcome of a
//! condition or a comparison.

use proc_macro2::Span;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

use crate::edits::{Edits, Layer};
use crate::syntax::{comparison, conditions, configurations, is_lazy};

const MODULE: &str = "crate::mutants::blocks";

/// A row `FUNCTION FIRST_LINE LAST_LINE` for each counter of a file's three arrays.
#[derive(Default)]
pub struct Tables {
    /// Of the array `NAME`.
    pub blocks: Vec<String>,
    /// Two rows for each element of `NAME_CONDITIONS`.
    pub conditions: Vec<String>,
    /// Three rows for each element of `NAME_COMPARISONS`.
    pub comparisons: Vec<String>,
}

/// Adds the counters of the arrays called `name`. Those of blocks count with their `method`.
pub fn add_counters(file: &syn::File, name: &str, method: &str, edits: &mut Edits) -> Tables {
    let mut counters = Counters { name, method, function: None, awaits: 0, tables: Tables::default(), edits };
    counters.visit_file(file);
    counters.tables
}

struct Counters<'a> {
    name: &'a str,
    method: &'a str,
    /// `None` in code that the compiler evaluates.
    function: Option<String>,
    awaits: usize,
    tables: Tables,
    edits: &'a mut Edits,
}

fn is_test_only(attributes: &[syn::Attribute]) -> bool {
    configurations(attributes).any(|predicate| predicate == "test")
}

fn row(function: &str, first: Span, last: Span) -> String {
    format!("{function} {} {}", first.start().line, last.end().line)
}

impl Counters<'_> {
    /// The statement that counts a new block.
    fn new_block(&mut self, row: String) -> String {
        self.tables.blocks.push(row);
        format!(" {MODULE}::{}[{}].{}(); ", self.name, self.tables.blocks.len() - 1, self.method)
    }

    /// Counts the code from `first` to `last`, whose first statement begins at `offset`.
    fn count_block(&mut self, offset: usize, first: Span, last: Span) {
        if let Some(function) = &self.function {
            let statement = self.new_block(row(function, first, last));
            self.edits.insert(offset, statement);
        }
    }

    /// Counts the outcomes of each condition in an expression, except those of comparisons.
    fn count_conditions(&mut self, expression: &syn::Expr) {
        let Some(function) = &self.function else { return };
        for (condition, _) in conditions(expression, None) {
            if comparison(condition).is_none() {
                let (span, number) = (condition.span(), self.tables.conditions.len() / 2);
                let call = format!("{MODULE}::condition(&{MODULE}::{}_CONDITIONS[{number}], ", self.name);
                self.edits.wrap(span.byte_range(), Layer::Outcome, call, ")");
                let rows =
                    ["false", "true"].map(|outcome| row(&format!("{function}::{outcome}"), span, span));
                self.tables.conditions.extend(rows);
            }
        }
    }

    fn count_comparison(&mut self, both: &syn::ExprBinary, method: &str) {
        let Some(function) = &self.function else { return };
        let (span, number) = (both.span(), self.tables.comparisons.len() / 3);
        let counters = format!("&{MODULE}::{}_COMPARISONS[{number}]", self.name);
        let call = format!("{MODULE}::comparison({counters}, PartialOrd::partial_cmp(&(");
        self.edits.wrap(span.byte_range(), Layer::Outcome, format!("{MODULE}::{method}("), ")");
        self.edits.wrap(span.byte_range(), Layer::Ordering, call, ")))");
        self.edits.replace(both.op.span().byte_range(), "), &(");
        let rows =
            ["less", "equal", "greater"].map(|outcome| row(&format!("{function}::{outcome}"), span, span));
        self.tables.comparisons.extend(rows);
    }

    /// Visits a condition, or an expression with `&&` or `||`.
    fn visit_condition(&mut self, expression: &syn::Expr) {
        self.count_conditions(expression);
        self.visit_operands(expression);
    }

    fn visit_operands(&mut self, expression: &syn::Expr) {
        match expression {
            syn::Expr::Binary(both) if is_lazy(&both.op) => {
                self.visit_operands(&both.left);
                self.visit_operands(&both.right);
            }
            syn::Expr::Paren(inner) => self.visit_operands(&inner.expr),
            _ => self.visit_expr(expression),
        }
    }

    /// Visits the body of an arm or a closure, which becomes a block unless it is one. Its counter belongs to `function`.
    fn visit_body(&mut self, body: &syn::Expr, function: Option<String>) {
        if let Some(function) = function.filter(|_| !matches!(body, syn::Expr::Block(_))) {
            let span = body.span();
            let statement = self.new_block(row(&function, span, span));
            self.edits.wrap(span.byte_range(), Layer::Block, format!("{{{statement}"), "}");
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

impl Visit<'_> for Counters<'_> {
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
        if let Some((both, method)) = comparison(expression) {
            self.count_comparison(both, method);
        }
        match expression {
            syn::Expr::Const(_) => {}
            syn::Expr::Repeat(array) => self.visit_expr(&array.expr),
            syn::Expr::Binary(both) if is_lazy(&both.op) => self.visit_condition(expression),
            syn::Expr::If(choice) => {
                self.visit_condition(&choice.cond);
                self.visit_block(&choice.then_branch);
                choice.else_branch.iter().for_each(|(_, other)| self.visit_expr(other));
            }
            syn::Expr::While(repeated) => {
                self.visit_condition(&repeated.cond);
                self.visit_block(&repeated.body);
            }
            _ => visit::visit_expr(self, expression),
        }
    }

    fn visit_type(&mut self, _: &syn::Type) {}

    fn visit_generic_argument(&mut self, _: &syn::GenericArgument) {}

    fn visit_block(&mut self, block: &syn::Block) {
        let (open, close) = (block.brace_token.span.open(), block.brace_token.span.close());
        // Inner attributes must stay first, and are no part of a statement.
        let first = block.stmts.first().map_or(close, Spanned::span);
        self.count_block(first.byte_range().start, open, close);
        let mut awaits = self.awaits;
        for statement in &block.stmts {
            if std::mem::replace(&mut awaits, self.awaits) != self.awaits {
                let span = statement.span();
                self.count_block(span.byte_range().start, span, close);
            }
            self.visit_stmt(statement);
        }
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        if let syn::Pat::Guard(guarded) = &arm.pat {
            self.visit_condition(&guarded.guard);
        }
        self.visit_body(&arm.body, self.function.clone());
    }

    fn visit_expr_closure(&mut self, closure: &syn::ExprClosure) {
        self.visit_body(&closure.body, self.function.as_ref().map(|function| format!("{function}::closure")));
    }
}
