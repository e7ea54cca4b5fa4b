//! Turns each function of a specification into formulas, by running it on symbolic values.

use crate::locality::Locality;
use crate::source::{Field, Function, Kind, Result, Role, Source};
use crate::source::{sort, string, text, unsupported, variable};
use crate::term::Term;
use std::collections::BTreeMap;
use syn::{BinOp, Expr, ExprMethodCall, Lit, Pat, Stmt, UnOp};

#[derive(Default)]
pub struct Translation<'a> {
    /// The names of the rules, the conditions that a mutant can drop. In a formula, `rule.N.Bool`
    /// means that `rules[N]` is enabled.
    pub rules: Vec<String>,
    pub functions: Vec<Translated<'a>>,
    variables: usize,
}

pub struct Translated<'a> {
    pub function: &'a Function,
    pub params: Vec<Term>,
    /// The value of a predicate, or the guard of a step.
    pub formula: Term,
    /// The index and the new definition of each field that a step writes.
    pub updates: Vec<(usize, Term)>,
}

pub fn translate(source: &Source) -> Result<Translation<'_>> {
    let mut translation = Translation::default();
    for function in source.functions.iter().filter(|it| it.kind != Kind::Definition) {
        let run = Run {
            source,
            translation: &mut translation,
            state: source.fields.iter().map(unchanged).collect(),
            stack: vec![function],
            reads: Vec::new(),
            locality: Locality::new(&source.fields),
        };
        let translated = run.finish().map_err(|why| format!("in `{}`: {why}", function.name))?;
        translation.functions.push(translated);
    }
    Ok(translation)
}

type Variables = BTreeMap<String, Term>;

/// One location in the state: a field's index, and the map keys within that field.
type Cell = (usize, Vec<Term>);

struct Run<'a, 'b> {
    source: &'a Source,
    translation: &'b mut Translation<'a>,
    /// The current definition of each field, in terms of the state before the step.
    state: Vec<Term>,
    stack: Vec<&'a Function>,
    reads: Vec<Cell>,
    locality: Locality<'a>,
}

impl<'a> Run<'a, '_> {
    fn finish(mut self) -> Result<Translated<'a>> {
        let (function, mut vars, before) = (self.stack[0], Variables::new(), self.state.clone());
        let declare = |(name, sort): &(String, String)| self.declare(name, sort, &mut vars);
        let params: Vec<_> = function.params.iter().map(declare).collect();
        self.locality.actor = params.first().cloned();
        let formula = match function.kind {
            Kind::Step => self.step(&function.body.stmts, vars)?,
            _ => self.block_value(&function.body.stmts, &vars)?,
        };
        self.locality.finish(function)?;
        let updates = self.state.into_iter().enumerate().filter(|(n, new)| *new != before[*n]);
        Ok(Translated { function, params, formula, updates: updates.collect() })
    }

    /// Executes a step symbolically, and returns its guard.
    fn step(&mut self, body: &[Stmt], mut vars: Variables) -> Result<Term> {
        let Some((_, body)) = body.split_last().filter(|(end, _)| text(end) == "Ok (())") else {
            return Err("a step must end with `Ok(())`".into());
        };
        let mut guard = Term::truth(true);
        let mut rest = self.bind(body, &mut vars)?;
        while let [Stmt::Expr(Expr::Try(tried), _), later @ ..] = rest {
            let Expr::MethodCall(call) = &*tried.expr else { return unsupported(tried) };
            if method(call)? != "need" {
                return unsupported(call);
            }
            guard = Term::apply("and", &[guard, self.rule(call, &vars)?]);
            rest = self.bind(later, &mut vars)?;
        }
        self.locality.guard(&guard);
        self.execute_block(rest, &vars)?;
        Ok(guard)
    }

    /// Evaluates the leading `let` statements, and returns the remaining statements.
    fn bind<'s>(&mut self, mut body: &'s [Stmt], vars: &mut Variables) -> Result<&'s [Stmt]> {
        while let [Stmt::Local(local), rest @ ..] = body {
            let Some(init) = &local.init else { return unsupported(local) };
            vars.insert(variable(&local.pat)?, self.value(&init.expr, vars)?);
            body = rest;
        }
        Ok(body)
    }

    fn execute_block(&mut self, mut body: &[Stmt], vars: &Variables) -> Result<()> {
        let mut vars = vars.clone();
        while let [statement, rest @ ..] = self.bind(body, &mut vars)? {
            let Stmt::Expr(expr, _) = statement else { return unsupported(statement) };
            self.execute(expr, &vars)?;
            body = rest;
        }
        Ok(())
    }

    fn execute(&mut self, expr: &Expr, vars: &Variables) -> Result<()> {
        match expr {
            Expr::Try(_) => return Err("guards must come before all writes and branches".into()),
            Expr::Block(it) => self.execute_block(&it.block.stmts, vars)?,
            Expr::ForLoop(it) => self.execute_loop(it, vars)?,
            Expr::MethodCall(call) => {
                let (body, vars) = self.enter(call, vars)?;
                self.execute_block(body, &vars)?;
                self.stack.pop();
            }
            Expr::If(it) => {
                let (test, before) = (self.value(&it.cond, vars)?, self.state.clone());
                if self.is_actor() {
                    self.locality.operand(&test);
                }
                self.execute_block(&it.then_branch.stmts, vars)?;
                let then = std::mem::replace(&mut self.state, before);
                if let Some((_, otherwise)) = &it.else_branch {
                    self.execute(otherwise, vars)?;
                }
                for (field, then) in self.state.iter_mut().zip(then) {
                    *field = Term::apply("ite", &[test.clone(), then, field.clone()]);
                }
            }
            _ => _ = self.assign(expr, vars)?,
        }
        Ok(())
    }

    /// Executes all iterations of a loop at once. This is sound only if no iteration accesses a map
    /// entry that another iteration writes.
    fn execute_loop(&mut self, it: &syn::ExprForLoop, vars: &Variables) -> Result<()> {
        let range = text(&it.expr).replace(' ', "");
        let sort = range.strip_prefix("self.each::<").and_then(|rest| rest.strip_suffix(">()"));
        let Some(sort) = sort else { return unsupported(&it.expr) };
        let mut vars = vars.clone();
        let element = self.declare(&variable(&it.pat)?, sort, &mut vars);
        self.reads.clear();
        let [Stmt::Expr(assignment, _)] = self.bind(&it.body.stmts, &mut vars)? else {
            return Err("a loop must have exactly one assignment".into());
        };
        let (field, keys) = self.assign(assignment, &vars)?;
        let is_apart =
            |n: &usize| self.reads.iter().all(|(read, at)| *read != field || at[*n] == element);
        let Some(n) = keys.iter().position(|key| *key == element).filter(is_apart) else {
            return Err("the iterations of a loop must not depend on each other".into());
        };
        self.state[field] = self.state[field].substitute(&[element], &[Term::key(n, sort)]);
        Ok(())
    }

    fn assign(&mut self, expr: &Expr, vars: &Variables) -> Result<Cell> {
        let (left, operator, right) = match expr {
            Expr::Assign(it) => (&it.left, None, &it.right),
            Expr::Binary(it) if text(&it.op) == "|=" => (&it.left, Some("or"), &it.right),
            Expr::Binary(it) if text(&it.op) == "&=" => (&it.left, Some("and"), &it.right),
            _ => return unsupported(expr),
        };
        let (number, keys) = self.cell(left, vars)?;
        let field = &self.source.fields[number];
        let may_write = match field.role {
            Role::Given | Role::Arbitrary => false,
            Role::Local | Role::Sent | Role::Payload => self.is_actor(),
            Role::Clock | Role::Ghost => !self.is_actor() && !self.in_proof(),
            Role::Auxiliary => self.in_proof(),
        };
        if !may_write {
            return Err(format!(
                "`{}` is {:?}, and cannot be written here",
                field.name, field.role
            ));
        }
        let (old, mut new) = (self.state[number].at(&keys), self.value(right, vars)?);
        if let Some(operator) = operator {
            new = Term::apply(operator, &[old.clone(), new]);
        }
        if self.is_actor() {
            keys.iter().for_each(|key| self.locality.operand(key));
            self.locality.write(field, &old, &new);
        }
        let mut is_here = Term::truth(true);
        for (n, key) in keys.iter().enumerate() {
            let is_equal = Term::apply("=", &[Term::key(n, key.sort()), key.clone()]);
            is_here = Term::apply("and", &[is_here, is_equal]);
        }
        self.state[number] = Term::apply("ite", &[is_here, new, self.state[number].clone()]);
        Ok((number, keys))
    }

    /// Resolves `self.field` or `self.field[keys]`.
    fn cell(&mut self, expr: &Expr, vars: &Variables) -> Result<Cell> {
        let (base, keys) = match expr {
            Expr::Index(it) => match &*it.index {
                Expr::Tuple(keys) => (&*it.expr, self.values(keys.elems.iter(), vars)?),
                key => (&*it.expr, vec![self.value(key, vars)?]),
            },
            _ => (expr, Vec::new()),
        };
        let base = text(base);
        let name = base.strip_prefix("self . ").unwrap_or_default();
        let found = self.source.fields.iter().enumerate().find(|(_, it)| it.name == name);
        let Some((number, field)) = found.filter(|(_, it)| it.keys.len() == keys.len()) else {
            return unsupported(expr);
        };
        let is_visible = match field.role {
            _ if self.stack[0].kind == Kind::Axiom => field.is_constant(),
            Role::Ghost | Role::Arbitrary => !self.is_actor(),
            Role::Auxiliary => self.in_proof(),
            _ => true,
        };
        if !is_visible {
            return Err(format!("`{name}` is {:?}, and cannot be used here", field.role));
        }
        if self.is_actor() {
            self.locality.access(field, &keys);
        }
        Ok((number, keys))
    }

    /// Evaluates a side-effect-free expression to a term.
    fn value(&mut self, expr: &Expr, vars: &Variables) -> Result<Term> {
        Ok(match expr {
            Expr::Paren(it) => self.value(&it.expr, vars)?,
            Expr::Block(it) => self.block_value(&it.block.stmts, vars)?,
            Expr::Lit(syn::ExprLit { lit: Lit::Bool(it), .. }) => Term::truth(it.value),
            Expr::Path(_) => match (vars.get(&text(expr)), text(expr).strip_suffix(" :: ZERO")) {
                (Some(value), _) => value.clone(),
                (_, Some(sort)) => Term::atom(&format!("zero.{sort}")),
                _ => return unsupported(expr),
            },
            Expr::Field(_) | Expr::Index(_) => {
                let (field, keys) = self.cell(expr, vars)?;
                self.reads.push((field, keys.clone()));
                self.state[field].at(&keys)
            }
            Expr::Unary(it) if matches!(it.op, UnOp::Not(_)) => {
                self.value(&it.expr, vars)?.negated()
            }
            Expr::Binary(it) => {
                let (a, b) = (self.value(&it.left, vars)?, self.value(&it.right, vars)?);
                match it.op {
                    BinOp::And(_) => Term::apply("and", &[a, b]),
                    BinOp::Or(_) => Term::apply("or", &[a, b]),
                    BinOp::Eq(_) => Term::apply("=", &[a, b]),
                    BinOp::Ne(_) => Term::apply("=", &[a, b]).negated(),
                    BinOp::Le(_) => at_most(&a, &b),
                    BinOp::Ge(_) => at_most(&b, &a),
                    BinOp::Lt(_) => at_most(&b, &a).negated(),
                    BinOp::Gt(_) => at_most(&a, &b).negated(),
                    _ => return unsupported(expr),
                }
            }
            Expr::If(syn::ExprIf { cond, then_branch, else_branch: Some((_, other)), .. }) => {
                let then = self.block_value(&then_branch.stmts, vars)?;
                Term::apply("ite", &[self.value(cond, vars)?, then, self.value(other, vars)?])
            }
            Expr::Call(it) => match (&*text(&it.func), &self.values(it.args.iter(), vars)?[..]) {
                ("implies", [a, b]) => Term::apply("or", &[a.clone().negated(), b.clone()]),
                ("min", [a, b]) => Term::apply("ite", &[at_most(a, b), a.clone(), b.clone()]),
                ("max", [a, b]) => Term::apply("ite", &[at_most(a, b), b.clone(), a.clone()]),
                ("is_next", [a, b]) => {
                    let between = self.declare("between", a.sort(), &mut Variables::new());
                    let outside = Term::apply("or", &[at_most(&between, a), at_most(b, &between)]);
                    let no_gap = Term::quantify("forall", &[between], outside);
                    Term::apply("and", &[at_most(b, a).negated(), no_gap])
                }
                _ => return unsupported(expr),
            },
            Expr::MethodCall(call) => self.call_value(call, vars)?,
            _ => return unsupported(expr),
        })
    }

    fn values(&mut self, all: syn::punctuated::Iter<Expr>, vars: &Variables) -> Result<Vec<Term>> {
        all.map(|expr| self.value(expr, vars)).collect()
    }

    fn block_value(&mut self, body: &[Stmt], vars: &Variables) -> Result<Term> {
        let mut vars = vars.clone();
        match self.bind(body, &mut vars)? {
            [Stmt::Expr(expr, None)] => self.value(expr, &vars),
            rest => unsupported(&rest.first()),
        }
    }

    fn call_value(&mut self, call: &ExprMethodCall, vars: &Variables) -> Result<Term> {
        match (method(call)?.as_str(), call.args.first()) {
            ("rule", _) => self.rule(call, vars),
            ("has_rule", Some(name)) => self.has_rule(name),
            (name @ ("all" | "any"), Some(Expr::Closure(closure))) => {
                let (mut vars, mut bound) = (vars.clone(), Vec::new());
                for input in &closure.inputs {
                    let Pat::Type(it) = input else { return unsupported(input) };
                    bound.push(self.declare(&variable(&it.pat)?, &sort(&it.ty), &mut vars));
                }
                let quantifier = if name == "all" { "forall" } else { "exists" };
                Ok(Term::quantify(quantifier, &bound, self.value(&closure.body, &vars)?))
            }
            (name, _) if name.starts_with("note_") => Err(format!("`{name}` must return nothing")),
            _ => {
                let (body, vars) = self.enter(call, vars)?;
                let value = self.block_value(body, &vars);
                self.stack.pop();
                value
            }
        }
    }

    /// Pushes the called function on the stack, and returns its body and its arguments.
    fn enter(
        &mut self,
        call: &ExprMethodCall,
        vars: &Variables,
    ) -> Result<(&'a [Stmt], Variables)> {
        let name = method(call)?;
        let is_recursive = self.stack.iter().any(|it| it.name == name);
        let found = self.source.functions.iter().find(|it| it.name == name && !is_recursive);
        let Some(function) = found else { return unsupported(call) };
        if function.in_proof && !self.in_proof() && !name.starts_with("note_") {
            return Err(format!("`{name}` belongs to the proof: move it to the specification"));
        }
        let args = self.values(call.args.iter(), vars)?;
        self.stack.push(function);
        let names = function.params.iter().map(|(name, _)| name.clone());
        Ok((&function.body.stmts, names.zip(args).collect()))
    }

    fn rule(&mut self, call: &ExprMethodCall, vars: &Variables) -> Result<Term> {
        let [name, holds] = Vec::from_iter(&call.args)[..] else { return unsupported(call) };
        Ok(Term::apply("or", &[self.has_rule(name)?.negated(), self.value(holds, vars)?]))
    }

    fn has_rule(&mut self, name: &Expr) -> Result<Term> {
        let (name, rules) = (string(name)?, &mut self.translation.rules);
        let number = rules.iter().position(|rule| *rule == name).unwrap_or(rules.len());
        if number == rules.len() {
            rules.push(name);
        }
        Ok(Term::atom(&format!("rule.{number}.Bool")))
    }

    fn declare(&mut self, name: &str, sort: &str, vars: &mut Variables) -> Term {
        self.translation.variables += 1;
        let term = Term::atom(&format!("{name}.v{}.{sort}", self.translation.variables));
        vars.insert(name.into(), term.clone());
        term
    }

    /// Returns whether the code being translated is an actor's behaviour, as opposed to a predicate
    /// or a `note_…` function that only records history.
    fn is_actor(&self) -> bool {
        let is_note = self.stack[1..].iter().any(|it| it.name.starts_with("note_"));
        self.stack[0].kind == Kind::Step && !is_note
    }

    fn in_proof(&self) -> bool {
        self.stack.iter().any(|it| it.in_proof)
    }
}

fn method(call: &ExprMethodCall) -> Result<String> {
    if text(&call.receiver) == "self" { Ok(call.method.to_string()) } else { unsupported(call) }
}

fn at_most(low: &Term, high: &Term) -> Term {
    Term::apply(&format!("le.{}", low.sort()), &[low.clone(), high.clone()])
}

fn unchanged(field: &Field) -> Term {
    let keys: Vec<_> = field.keys.iter().enumerate().map(|(n, sort)| Term::key(n, sort)).collect();
    Term::apply(&field.symbol(), &keys)
}
