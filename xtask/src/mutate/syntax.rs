//! What expressions are, as far as it matters to mutations.

use std::collections::BTreeSet;
use syn::{Arm, BinOp, Expr, Pat, ReturnType, Stmt, Type, UnOp};

/// What an expression is there for.
#[derive(Clone, Copy, PartialEq)]
pub enum Value {
    /// Its effect.
    Nothing,
    /// To be true or false.
    Bool,
    /// Something else, or it is not known.
    Other,
}

/// Returns the pattern of an arm without its guard, and that guard.
pub fn split_guard(arm: &Arm) -> (&Pat, Option<&Expr>) {
    match &arm.pat {
        Pat::Guard(guarded) => (&guarded.pat, Some(&guarded.guard)),
        pattern => (pattern, None),
    }
}

pub fn returned(output: &ReturnType) -> Value {
    match output {
        ReturnType::Default => Value::Nothing,
        ReturnType::Type(_, it) => match &**it {
            Type::Path(path) if path.path.is_ident("bool") => Value::Bool,
            _ => Value::Other,
        },
    }
}

pub fn flatten<'e>(expr: &'e Expr, all: bool, terms: &mut Vec<&'e Expr>) {
    match expr {
        Expr::Binary(binary)
            if matches!((&binary.op, all), (BinOp::And(_), true) | (BinOp::Or(_), false)) =>
        {
            flatten(&binary.left, all, terms);
            flatten(&binary.right, all, terms);
        }
        _ => terms.push(expr),
    }
}

/// The mechanism that is asked for, and whether it is asked to be there.
pub fn asked(expr: &Expr) -> Option<(String, bool)> {
    let call = match expr {
        Expr::Unary(not) if matches!(not.op, UnOp::Not(_)) => {
            return asked(&not.expr).map(|(mechanism, value)| (mechanism, !value));
        }
        Expr::MethodCall(call) if call.method == "keeps" => call,
        _ => return None,
    };
    match call.args.first()? {
        Expr::Path(it) if it.path.segments.first().is_some_and(|it| it.ident == "Rule") => {
            Some((it.path.segments.last()?.ident.to_string(), true))
        }
        _ => None,
    }
}

/// Whether this is `mutants::hook(…);`, with arguments that do nothing themselves.
pub fn is_hook_call(statement: &Stmt, hooks: &BTreeSet<String>) -> bool {
    let Stmt::Expr(Expr::Call(call), Some(_)) = statement else { return false };
    let Expr::Path(function) = &*call.func else { return false };
    let names: Vec<_> = function.path.segments.iter().map(|it| it.ident.to_string()).collect();
    matches!(&names[..], [module, name] if module == "mutants" && hooks.contains(name))
        && call.args.iter().all(is_plain)
}

/// Whether this is a variable, a field, or a reference to one.
pub fn is_plain(expr: &Expr) -> bool {
    match expr {
        Expr::Path(_) => true,
        Expr::Field(field) => is_plain(&field.base),
        Expr::Reference(reference) => is_plain(&reference.expr),
        _ => false,
    }
}

pub fn has_effect(expr: &Expr) -> bool {
    match expr {
        Expr::Assign(_) | Expr::MethodCall(_) | Expr::Call(_) => true,
        Expr::Binary(binary) => is_assignment(&binary.op),
        _ => false,
    }
}

pub fn is_assignment(op: &BinOp) -> bool {
    matches!(
        op,
        BinOp::AddAssign(_) | BinOp::SubAssign(_) | BinOp::BitOrAssign(_) | BinOp::BitAndAssign(_)
    )
}

pub fn is_comparison(op: &BinOp) -> bool {
    moved(op).is_some() || matches!(op, BinOp::Eq(_) | BinOp::Ne(_))
}

/// The comparison that differs where both sides are equal.
pub fn moved(op: &BinOp) -> Option<&'static str> {
    match op {
        BinOp::Lt(_) => Some("<="),
        BinOp::Le(_) => Some("<"),
        BinOp::Gt(_) => Some(">="),
        BinOp::Ge(_) => Some(">"),
        _ => None,
    }
}

/// Whether this is that number, as it is written.
pub fn is_number(expr: &Expr, digits: &str) -> bool {
    match expr {
        Expr::Lit(literal) => match &literal.lit {
            syn::Lit::Int(number) => number.base10_digits() == digits,
            _ => false,
        },
        _ => false,
    }
}
