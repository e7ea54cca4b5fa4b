//! What of a file counts as its code: the verdicts of its mutations last while that is the same.
//!
//! Comments, tests, imports, declarations of modules, `pub(…)` and the rule's name in `keeps(…)` do
//! not count. Nor does code that only a mutant runs, unless a mutation is in it:
//!
//! - the branch of an `if`, or the arm of a `match`, that needs a mechanism to be missing;
//! - the call of a *hook*: a function of a `mutants.rs` that consists of such branches alone.

use super::places::Source;
use super::points::Finder;
use super::syntax::{asked, is_hook_call, is_plain, split_guard};
use proc_macro2::{Delimiter, LineColumn, Spacing, TokenStream, TokenTree};
use std::collections::BTreeSet;
use std::ops::Range;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Arm, BinOp, Expr, Item, Stmt, UnOp};
use xxhash_rust::xxh3::xxh3_64;

/// Stands for the code of a file. It is the same on each machine.
///
/// # Errors
/// When the file is not Rust.
pub fn digest(source: &Source<'_>) -> Result<u64, syn::Error> {
    // Which mutations compile is known only after a build, so all of them count here.
    let points = Finder::search(&Source { broken: &BTreeSet::new(), ..*source }, 1)?.points;
    let points = points.iter().map(|it| LineColumn { line: it.line, column: it.column }).collect();
    let mut left_out = LeftOut { hooks: source.hooks, points, ranges: Vec::new() };
    let tokens: TokenStream = source.text.parse()?;
    left_out.visit_file(&syn::parse2(tokens.clone())?);
    let mut code = String::new();
    left_out.write(tokens, &mut code);
    Ok(xxh3_64(code.as_bytes()))
}

/// The names of the hooks in these `mutants.rs` files. A name that another function has, too, is
/// not among them.
///
/// # Errors
/// When a file is not Rust.
pub fn hooks<'a>(texts: impl Iterator<Item = &'a str>) -> Result<BTreeSet<String>, syn::Error> {
    let (mut hooks, mut others) = (BTreeSet::new(), BTreeSet::new());
    for text in texts {
        for item in syn::parse_file(text)?.items {
            let Item::Fn(function) = item else { continue };
            let is_hook = function.block.stmts.iter().all(is_of_mutants);
            if is_hook { &mut hooks } else { &mut others }.insert(function.sig.ident.to_string());
        }
    }
    Ok(&hooks - &others)
}

/// What a condition is while no mechanism is missing, if its switches alone decide that.
fn decided(expr: &Expr) -> Option<bool> {
    match expr {
        Expr::Paren(inner) => decided(&inner.expr),
        Expr::Unary(not) if matches!(not.op, UnOp::Not(_)) => decided(&not.expr).map(|it| !it),
        Expr::Binary(terms) if matches!(terms.op, BinOp::And(_) | BinOp::Or(_)) => {
            let decides = Some(matches!(terms.op, BinOp::Or(_)));
            decides.filter(|_| decided(&terms.left) == decides || decided(&terms.right) == decides)
        }
        _ => asked(expr).map(|(_, value)| value),
    }
}

fn is_arm_of_mutants(arm: &Arm) -> bool {
    split_guard(arm).1.is_some_and(|guard| decided(guard) == Some(false))
}

/// Whether a statement does nothing while no mechanism is missing.
fn is_of_mutants(statement: &Stmt) -> bool {
    let is_empty = |arm: &Arm| {
        split_guard(arm).1.is_none()
            && matches!(&*arm.body, Expr::Block(it) if it.block.stmts.is_empty())
    };
    match statement {
        Stmt::Expr(Expr::If(it), _) => it.else_branch.is_none() && decided(&it.cond) == Some(false),
        Stmt::Expr(Expr::Match(it), _) => {
            is_plain(&it.expr) && it.arms.iter().all(|arm| is_arm_of_mutants(arm) || is_empty(arm))
        }
        _ => false,
    }
}

/// The parts of a file that do not count.
struct LeftOut<'a> {
    hooks: &'a BTreeSet<String>,
    /// Where the mutations begin.
    points: BTreeSet<LineColumn>,
    ranges: Vec<Range<LineColumn>>,
}

impl LeftOut<'_> {
    /// Leaves out all from `first` to `last`, unless a mutation is in it.
    fn add(&mut self, first: &impl Spanned, last: &impl Spanned) -> bool {
        let range = first.span().start()..last.span().end();
        let is_free = self.points.range(range.clone()).next().is_none();
        self.ranges.extend(is_free.then_some(range));
        is_free
    }

    /// Writes the tokens that count.
    fn write(&self, tokens: TokenStream, code: &mut String) {
        for token in tokens {
            if self.ranges.iter().any(|range| range.contains(&token.span().start())) {
                continue;
            }
            match &token {
                TokenTree::Group(group) => {
                    let (open, close) = match group.delimiter() {
                        Delimiter::Parenthesis => ('(', ')'),
                        Delimiter::Bracket => ('[', ']'),
                        Delimiter::Brace | Delimiter::None => ('{', '}'),
                    };
                    code.push(open);
                    self.write(group.stream(), code);
                    code.push(close);
                }
                TokenTree::Punct(it) if it.spacing() == Spacing::Joint => code.push(it.as_char()),
                _ => *code += &format!("{token} "),
            }
        }
    }
}

impl<'ast> Visit<'ast> for LeftOut<'_> {
    fn visit_item(&mut self, item: &'ast Item) {
        let is_test = |attribute: &syn::Attribute| {
            let list = attribute.meta.require_list();
            list.is_ok_and(|it| it.path.is_ident("cfg") && it.tokens.to_string() == "test")
        };
        let is_no_code = match item {
            Item::Use(_) => true,
            Item::Mod(module) => module.content.is_none() || module.attrs.iter().any(is_test),
            _ => false,
        };
        if !(is_no_code && self.add(item, item)) {
            visit::visit_item(self, item);
        }
    }

    fn visit_attribute(&mut self, attribute: &'ast syn::Attribute) {
        if attribute.path().is_ident("doc") {
            self.add(attribute, attribute);
        }
    }

    fn visit_vis_restricted(&mut self, visibility: &'ast syn::VisRestricted) {
        self.add(visibility, visibility);
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        let is_no_code = is_of_mutants(statement) || is_hook_call(statement, self.hooks);
        if !(is_no_code && self.add(statement, statement)) {
            visit::visit_stmt(self, statement);
        }
    }

    fn visit_expr(&mut self, expr: &'ast Expr) {
        if let (Expr::MethodCall(call), Some(_)) = (expr, asked(expr)) {
            self.add(&call.args, &call.args);
        }
        visit::visit_expr(self, expr);
    }

    fn visit_expr_if(&mut self, expr: &'ast syn::ExprIf) {
        match (decided(&expr.cond), &expr.else_branch) {
            (Some(false), Some((word, _))) => _ = self.add(&expr.if_token, word),
            (Some(true), Some((word, other))) => _ = self.add(word, other),
            _ => {}
        }
        visit::visit_expr_if(self, expr);
    }

    fn visit_arm(&mut self, arm: &'ast Arm) {
        if !(is_arm_of_mutants(arm) && self.add(arm, arm)) {
            visit::visit_arm(self, arm);
        }
    }
}
