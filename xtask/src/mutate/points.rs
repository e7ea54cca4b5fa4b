//! Where a protocol can be mutated, and the text that has all mutations in it.
//!
//! Conditions are mutated as logic circuits are tested, by *stuck-at faults*: a term that is always
//! true, and one that is always false. Of an `a && b` these are `a`, `b` and `false`; all others,
//! such as `a || b`, `!a` or `true`, differ from the condition wherever one of the three does, and
//! are noticed more easily. Comparisons by order also have their boundary moved.
//!
//! What the text says stays where it is: mutations are put around it, so a line of the mutated file
//! is the same line of the protocol. Code that only a mutant without a mechanism runs is left out:
//! `keeps` is true here. A mutation that would be the same as such a mutant is left out, too.
//!
//! The arms of each `match`, and the blocks of each `if` in a handler, are points as well. These
//! change nothing, and note that they were taken.

use super::places::{ARM, Edits, Source};
use super::syntax::{
    Value, asked, flatten, has_effect, is_comparison, is_hook_call, is_number, moved, returned,
    split_guard,
};
use std::collections::BTreeMap;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Block, Expr, ExprIf, ExprMatch, Pat, Signature, Stmt, Type, UnOp};

/// Functions whose closures are conditions.
const PREDICATES: [&str; 14] = [
    "all",
    "any",
    "filter",
    "find",
    "is_none_or",
    "is_some_and",
    "partition",
    "position",
    "retain",
    "rfind",
    "rposition",
    "skip_while",
    "take_if",
    "take_while",
];

/// Functions that are each other's mutation.
const PAIRS: [(&str, &str); 2] = [("min", "max"), ("min_by_key", "max_by_key")];

/// Handlers whose names do not begin with `on_`.
const HANDLERS: [&str; 3] = ["receive", "start", "timeout"];

/// Looks for the points of one file.
pub struct Finder<'a> {
    source: &'a Source<'a>,
    edits: Edits,
    function: String,
    returns: Value,
    /// The variables that are constant while no mechanism is missing.
    known: BTreeMap<String, bool>,
}

/// Which faults a term may have that no other term stands for.
#[derive(Clone, Copy)]
struct Stuck {
    at_true: bool,
    at_false: bool,
}

const BOTH: Stuck = Stuck { at_true: true, at_false: true };

impl<'a> Finder<'a> {
    /// All points of a file, and what is to be put around them. Their numbers begin at `first`.
    pub fn search(source: &'a Source<'a>, first: usize) -> Result<Edits, syn::Error> {
        let mut finder = Finder {
            source,
            edits: Edits::new(first),
            function: String::new(),
            returns: Value::Other,
            known: BTreeMap::new(),
        };
        finder.visit_file(&syn::parse_file(source.text)?);
        Ok(finder.edits)
    }

    fn add(
        &mut self,
        node: &impl Spanned,
        what: String,
        around: impl FnOnce(usize) -> (String, String),
    ) {
        self.edits.add(self.source, (node.span(), &self.function), what, around);
    }

    /// A value that another one can take the place of.
    fn either(&mut self, node: &impl Spanned, other: &str, what: String) {
        self.add(node, what, |number| {
            (format!("crate::mutation::either({number}, "), format!(", || {other})"))
        });
    }

    /// The same expression with another word at one place.
    fn swap(&mut self, node: &impl Spanned, word: &impl Spanned, by: &str) {
        let other = self.source.with(node.span(), word.span(), by);
        let (whole, word) = (self.shown(node), self.shown(word));
        self.either(node, &other, format!("`{word}` -> `{by}` in `{whole}`"));
    }

    /// A statement that can be left out.
    fn effect(&mut self, node: &impl Spanned) {
        let what = format!("without `{}`", self.shown(node));
        self.add(node, what, |number| {
            (format!("if crate::mutation::keeps({number}) {{ "), " }".to_string())
        });
    }

    /// Code that notes that it was taken, unless it does nothing.
    fn taken(&mut self, body: &impl Spanned, what: String) {
        if self.shown(body) != "{}" {
            self.add(body, format!("{ARM}{what}"), |number| {
                (format!("{{ crate::mutation::takes({number}); "), " }".to_string())
            });
        }
    }

    /// The blocks of an `if`. An `else if` has its own.
    fn blocks(&mut self, expr: &ExprIf) {
        let condition = self.shown(&expr.cond);
        self.taken(&expr.then_branch, format!("`if {condition}`"));
        if let Some((_, other)) = &expr.else_branch
            && !matches!(**other, Expr::If(_))
        {
            self.taken(other, format!("`else` of `if {condition}`"));
        }
    }

    fn shown(&self, node: &impl Spanned) -> String {
        self.source.shown(node.span())
    }

    fn function(&mut self, signature: &Signature, block: &Block) {
        if signature.constness.is_some() {
            return;
        }
        let function = std::mem::replace(&mut self.function, signature.ident.to_string());
        let known = std::mem::take(&mut self.known);
        let before = std::mem::replace(&mut self.returns, returned(&signature.output));
        self.block(block, self.returns);
        (self.function, self.known, self.returns) = (function, known, before);
    }

    fn block(&mut self, block: &Block, value: Value) {
        for (place, statement) in block.stmts.iter().enumerate() {
            let is_last = place + 1 == block.stmts.len();
            match statement {
                _ if is_hook_call(statement, self.source.hooks) => {}
                Stmt::Expr(expr, Some(_)) => {
                    if has_effect(expr) {
                        self.effect(statement);
                    }
                    self.visit_expr(expr);
                }
                Stmt::Expr(expr, None) if is_last => self.value(expr, value),
                Stmt::Expr(expr, None) => self.value(expr, Value::Nothing),
                Stmt::Local(_) | Stmt::Item(_) | Stmt::Macro(_) => self.visit_stmt(statement),
            }
        }
    }

    fn value(&mut self, expr: &Expr, value: Value) {
        match (value, expr) {
            (Value::Bool, _) => self.condition(expr, BOTH),
            (Value::Nothing, Expr::If(expr)) => self.branches(expr, value),
            (Value::Nothing, Expr::Match(expr)) => self.arms(expr, value),
            (Value::Nothing, Expr::Block(expr)) => self.block(&expr.block, value),
            (Value::Nothing, _) if has_effect(expr) => {
                self.effect(expr);
                self.visit_expr(expr);
            }
            (Value::Nothing | Value::Other, _) => self.visit_expr(expr),
        }
    }

    fn branches(&mut self, expr: &ExprIf, value: Value) {
        let is_taken = self.constant(&expr.cond);
        self.condition(&expr.cond, BOTH);
        let is_handler =
            self.function.starts_with("on_") || HANDLERS.contains(&self.function.as_str());
        if is_handler && is_taken.is_none() {
            self.blocks(expr);
        }
        match &expr.then_branch.stmts[..] {
            [Stmt::Expr(only, _)] if self.is_mutant(&expr.cond) => self.visit_expr(only),
            _ if is_taken == Some(false) => {}
            _ => self.block(&expr.then_branch, value),
        }
        if let Some((_, other)) = &expr.else_branch
            && is_taken != Some(true)
        {
            self.value(other, value);
        }
    }

    fn arms(&mut self, expr: &ExprMatch, value: Value) {
        self.visit_expr(&expr.expr);
        for arm in &expr.arms {
            let (pattern, guard) = split_guard(arm);
            if let Some(guard) = guard {
                self.condition(guard, BOTH);
            }
            if guard.and_then(|guard| self.constant(guard)) != Some(false) {
                let guard = guard.map_or(String::new(), |it| format!(" if {}", self.shown(it)));
                let pattern = self.shown(pattern);
                self.taken(&arm.body, format!("`{pattern}{guard}`"));
                self.value(&arm.body, value);
            }
        }
    }

    /// A condition, or a term of one.
    fn condition(&mut self, expr: &Expr, stuck: Stuck) {
        if self.constant(expr).is_some() {
            return;
        }
        let Stuck { at_true, at_false } = stuck;
        match expr {
            Expr::Paren(inner) => self.condition(&inner.expr, stuck),
            Expr::Unary(not) if matches!(not.op, UnOp::Not(_)) => {
                self.condition(&not.expr, Stuck { at_true: at_false, at_false: at_true });
            }
            Expr::Binary(terms) if matches!(terms.op, BinOp::And(_) | BinOp::Or(_)) => {
                self.terms(expr, matches!(terms.op, BinOp::And(_)), stuck);
            }
            Expr::Let(_) => self.terms(expr, true, stuck),
            _ => {
                for (_, value) in [(at_true, "true"), (at_false, "false")].iter().filter(|it| it.0)
                {
                    let what = format!("`{}` -> {value}", self.shown(expr));
                    self.either(expr, value, what);
                }
                match expr {
                    Expr::Binary(compared) if is_comparison(&compared.op) => {
                        // Nothing is less than 0.
                        if let Some(boundary) = moved(&compared.op)
                            && !is_number(&compared.right, "0")
                        {
                            self.swap(expr, &compared.op, boundary);
                        }
                        visit::visit_expr(self, expr);
                    }
                    Expr::Macro(_) => {}
                    _ => self.visit_expr(expr),
                }
            }
        }
    }

    /// What is joined by `&&`, or by `||`. Bindings are terms, too, but cannot be stuck themselves.
    fn terms(&mut self, whole: &Expr, all: bool, stuck: Stuck) {
        let mut terms = Vec::new();
        flatten(whole, all, &mut terms);
        let binds = terms.iter().any(|term| matches!(term, Expr::Let(_)));
        let shown = self.shown(whole);
        let (is_wanted, value) =
            if all { (stuck.at_false, "false") } else { (stuck.at_true, "true") };
        let is_wanted = is_wanted && !terms.iter().any(|term| self.is_mutant(term));
        let what = format!("`{shown}` -> {value}");
        if is_wanted && !binds {
            self.either(whole, value, what);
        } else if is_wanted {
            self.add(whole, what, |number| {
                (String::new(), format!(" && crate::mutation::keeps({number})"))
            });
        }
        for term in terms {
            match term {
                Expr::Let(binding) => self.visit_expr(&binding.expr),
                _ => self.condition(term, Stuck { at_true: all, at_false: !all }),
            }
        }
    }

    /// What a condition always is while no mechanism is missing.
    fn constant(&self, expr: &Expr) -> Option<bool> {
        match expr {
            Expr::Paren(inner) => self.constant(&inner.expr),
            Expr::Lit(literal) => match &literal.lit {
                syn::Lit::Bool(value) => Some(value.value),
                _ => None,
            },
            Expr::Path(path) => self.known.get(&path.path.get_ident()?.to_string()).copied(),
            Expr::Unary(not) if matches!(not.op, UnOp::Not(_)) => {
                self.constant(&not.expr).map(|value| !value)
            }
            Expr::MethodCall(_) => asked(expr).map(|(_, value)| value),
            Expr::Binary(terms) if matches!(terms.op, BinOp::And(_) | BinOp::Or(_)) => {
                let decides = matches!(terms.op, BinOp::Or(_));
                match (self.constant(&terms.left), self.constant(&terms.right)) {
                    (Some(one), _) | (_, Some(one)) if one == decides => Some(decides),
                    (Some(_), Some(_)) => Some(!decides),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Whether another answer here would be a mutant that a control holds.
    fn is_mutant(&self, expr: &Expr) -> bool {
        asked(expr).is_some_and(|(mechanism, _)| self.source.single.contains(&mechanism))
    }

    fn closure(&mut self, closure: &syn::ExprClosure, value: Value) {
        let before = std::mem::replace(&mut self.returns, Value::Other);
        match &*closure.body {
            Expr::Block(body) => self.block(&body.block, value),
            body => self.value(body, value),
        }
        self.returns = before;
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_expr(&mut self, expr: &'ast Expr) {
        match expr {
            Expr::Binary(terms) if is_comparison(&terms.op) => self.condition(expr, BOTH),
            Expr::Binary(terms) if matches!(terms.op, BinOp::And(_) | BinOp::Or(_)) => {
                self.condition(expr, BOTH);
            }
            Expr::Binary(sum) => {
                if matches!(sum.op, BinOp::Add(_) | BinOp::Sub(_)) && is_number(&sum.right, "1") {
                    let (whole, op) = (self.shown(sum), self.shown(&sum.op));
                    self.either(&sum.right, "0", format!("`{whole}` without `{op} 1`"));
                }
                visit::visit_expr_binary(self, sum);
            }
            Expr::Unary(not) if matches!(not.op, UnOp::Not(_)) => self.condition(expr, BOTH),
            Expr::Macro(call) if call.mac.path.is_ident("matches") => self.condition(expr, BOTH),
            Expr::If(branches) => self.branches(branches, Value::Other),
            Expr::Match(arms) => self.arms(arms, Value::Other),
            Expr::Block(block) => self.block(&block.block, Value::Other),
            Expr::ForLoop(repeated) => {
                self.visit_expr(&repeated.expr);
                self.block(&repeated.body, Value::Nothing);
            }
            Expr::Loop(repeated) => self.block(&repeated.body, Value::Nothing),
            Expr::While(repeated) => {
                self.condition(&repeated.cond, BOTH);
                self.block(&repeated.body, Value::Nothing);
            }
            Expr::Return(returned) => {
                if let Some(expr) = &returned.expr {
                    self.value(expr, self.returns);
                }
            }
            Expr::Closure(closure) => self.closure(closure, Value::Other),
            Expr::Repeat(repeated) => self.visit_expr(&repeated.expr),
            Expr::MethodCall(call) => self.visit_expr_method_call(call),
            _ => visit::visit_expr(self, expr),
        }
    }

    fn visit_expr_method_call(&mut self, call: &'ast syn::ExprMethodCall) {
        let name = call.method.to_string();
        for (one, other) in PAIRS {
            if name == one || name == other {
                self.swap(call, &call.method, if name == one { other } else { one });
            }
        }
        self.visit_expr(&call.receiver);
        let value = if PREDICATES.contains(&name.as_str()) { Value::Bool } else { Value::Other };
        for argument in &call.args {
            match argument {
                Expr::Closure(closure) => self.closure(closure, value),
                _ if is_number(argument, "1")
                    && (name.ends_with("_add") || name.ends_with("_sub")) =>
                {
                    let whole = self.shown(call);
                    self.either(argument, "0", format!("`{whole}` with 0"));
                }
                _ => self.visit_expr(argument),
            }
        }
    }

    fn visit_local(&mut self, local: &'ast syn::Local) {
        visit::visit_local(self, local);
        if let (Pat::Ident(name), Some(init)) = (&local.pat, &local.init) {
            let name = name.ident.to_string();
            match self.constant(&init.expr) {
                Some(value) => self.known.insert(name, value),
                None => self.known.remove(&name),
            };
        }
    }

    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.function(&function.sig, &function.block);
    }

    fn visit_trait_item_fn(&mut self, function: &'ast syn::TraitItemFn) {
        if let Some(block) = &function.default {
            self.function(&function.sig, block);
        }
    }

    fn visit_item_impl(&mut self, item: &'ast syn::ItemImpl) {
        let of = item.trait_.as_ref().and_then(|(path, _)| path.segments.last());
        if of.is_none_or(|of| of.ident != "Debug" && of.ident != "Display") {
            visit::visit_item_impl(self, item);
        }
    }

    fn visit_item_mod(&mut self, item: &'ast syn::ItemMod) {
        if !item.attrs.iter().any(|attribute| attribute.path().is_ident("cfg")) {
            visit::visit_item_mod(self, item);
        }
    }

    // What the compiler evaluates cannot be switched.
    fn visit_item_const(&mut self, _: &'ast syn::ItemConst) {}
    fn visit_item_static(&mut self, _: &'ast syn::ItemStatic) {}
    fn visit_impl_item_const(&mut self, _: &'ast syn::ImplItemConst) {}
    fn visit_type(&mut self, _: &'ast Type) {}
    fn visit_attribute(&mut self, _: &'ast syn::Attribute) {}
}
