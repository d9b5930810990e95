//! What the counters and the planted bugs both need to know about a piece of code.

use syn::visit::{self, Visit};
use syn::{BinOp, Expr};

/// The conditions that `&&` and `||` combine in an expression, each with the operator next to it. A `let` is none.
pub fn conditions<'a>(
    expression: &'a Expr,
    operator: Option<&'a BinOp>,
) -> Vec<(&'a Expr, Option<&'a BinOp>)> {
    match expression {
        Expr::Binary(both) if is_lazy(&both.op) => {
            [&both.left, &both.right].into_iter().flat_map(|side| conditions(side, Some(&both.op))).collect()
        }
        Expr::Paren(inner) => conditions(&inner.expr, operator),
        Expr::Let(_) | Expr::Lit(_) => Vec::new(),
        // The others belong to the simulator, or are constant.
        Expr::Macro(call) if !call.mac.path.is_ident("matches") => Vec::new(),
        _ => vec![(expression, operator)],
    }
}

pub fn is_lazy(operator: &BinOp) -> bool {
    matches!(operator, BinOp::And(_) | BinOp::Or(_))
}

/// For `<`, `<=`, `>` and `>=`: the comparison, and the name of the method of `Ordering` that decides it.
pub fn comparison(expression: &Expr) -> Option<(&syn::ExprBinary, &'static str)> {
    let Expr::Binary(both) = expression else { return None };
    let method = match both.op {
        BinOp::Lt(_) => "is_lt",
        BinOp::Le(_) => "is_le",
        BinOp::Gt(_) => "is_gt",
        BinOp::Ge(_) => "is_ge",
        _ => return None,
    };
    // The instrumented comparison borrows its left side, which must not outlast an await.
    (!contains(&both.right, |it| matches!(it, Expr::Await(_)))).then_some((both, method))
}

/// Whether the expression or any inside it satisfies `is_wanted`.
pub fn contains(expression: &Expr, is_wanted: fn(&Expr) -> bool) -> bool {
    struct Search(fn(&Expr) -> bool, bool);
    impl Visit<'_> for Search {
        fn visit_expr(&mut self, expression: &Expr) {
            self.1 |= self.0(expression);
            visit::visit_expr(self, expression);
        }
    }
    let mut search = Search(is_wanted, false);
    search.visit_expr(expression);
    search.1
}

/// The predicates of the `cfg` attributes. `#[test]` counts as `cfg(test)`.
pub fn configurations(attributes: &[syn::Attribute]) -> impl Iterator<Item = String> {
    attributes.iter().filter_map(|attribute| match &attribute.meta {
        syn::Meta::Path(path) if path.is_ident("test") => Some("test".to_owned()),
        syn::Meta::List(list) if list.path.is_ident("cfg") => Some(list.tokens.to_string()),
        _ => None,
    })
}
