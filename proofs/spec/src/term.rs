//! Terms of SMT-LIB. The build script compiles this file too.
//!
//! A symbol ends with its sort: `last.Index` is a field, and `node.7.Node` a variable. Each
//! quantifier of the source binds variables with new numbers, so substitution never captures a
//! variable.

use std::fmt;
use std::rc::Rc;

/// An S-expression.
#[derive(Clone, Debug, PartialEq)]
pub enum Term {
    Atom(Rc<str>),
    List(Rc<[Term]>),
}

impl Term {
    pub fn atom(name: &str) -> Term {
        Term::Atom(name.into())
    }

    pub fn truth(holds: bool) -> Term {
        Term::atom(if holds { "true" } else { "false" })
    }

    /// Returns the variable that stands for a key in the definition of a field's new value.
    pub fn key(position: usize, sort: &str) -> Term {
        Term::atom(&format!("_{position}.{sort}"))
    }

    /// Applies a function, and folds Boolean constants.
    pub fn apply(head: &str, args: &[Term]) -> Term {
        match (head, args) {
            ("not", [a]) if a.is("true") || a.is("false") => Term::truth(a.is("false")),
            ("=", [a, b]) if a == b => Term::truth(true),
            ("ite", [test, a, b]) if test.is("true") || a == b => a.clone(),
            ("ite", [test, _, b]) if test.is("false") => b.clone(),
            ("and", [a, b]) if a.is("false") || b.is("true") => a.clone(),
            ("and", [a, b]) if a.is("true") || b.is("false") => b.clone(),
            ("or", [a, b]) if a.is("true") || b.is("false") => a.clone(),
            ("or", [a, b]) if a.is("false") || b.is("true") => b.clone(),
            (_, []) => Term::atom(head),
            _ => Term::List([&[Term::atom(head)], args].concat().into()),
        }
    }

    /// Binds `variables` in `body` with `forall` or `exists`.
    pub fn quantify(quantifier: &str, variables: &[Term], body: Term) -> Term {
        if variables.is_empty() {
            return body;
        }
        let declare = |it: &Term| Term::apply(it.head(), &[Term::atom(it.sort())]);
        let declared: Vec<_> = variables.iter().map(declare).collect();
        Term::apply(quantifier, &[Term::List(declared.into()), body])
    }

    pub fn negated(self) -> Term {
        Term::apply("not", &[self])
    }

    /// Returns the atom, or the function that the term applies.
    pub fn head(&self) -> &str {
        match self {
            Term::Atom(name) => name,
            Term::List(items) => items.first().map_or("", Term::head),
        }
    }

    pub fn is(&self, head: &str) -> bool {
        self.head() == head
    }

    pub fn items(&self) -> &[Term] {
        match self {
            Term::Atom(_) => &[],
            Term::List(items) => items,
        }
    }

    pub fn args(&self) -> &[Term] {
        self.items().get(1..).unwrap_or_default()
    }

    pub fn sort(&self) -> &str {
        match self.head().rsplit_once('.') {
            None if self.is("ite") => self.args()[1].sort(),
            None | Some(("le", _)) => "Bool",
            Some((_, sort)) => sort,
        }
    }

    /// Returns the variables and the body of a quantifier.
    pub fn quantified(&self) -> Option<(Vec<Term>, &Term)> {
        let ("forall" | "exists", [declared, body]) = (self.head(), self.args()) else {
            return None;
        };
        Some((declared.items().iter().map(|it| it.items()[0].clone()).collect(), body))
    }

    /// Replaces the free `variables` by `values`, all at once.
    pub fn substitute(&self, variables: &[Term], values: &[Term]) -> Term {
        if let Some((bound, body)) = self.quantified() {
            let body = body.substitute(&[&bound, variables].concat(), &[&bound, values].concat());
            return Term::quantify(self.head(), &bound, body);
        }
        if self.args().is_empty() {
            return variables.iter().position(|it| it == self).map_or(self, |n| &values[n]).clone();
        }
        Term::apply(self.head(), &self.map_args(&mut |arg| arg.substitute(variables, values)))
    }

    /// Evaluates the definition of a field at these keys.
    pub fn at(&self, keys: &[Term]) -> Term {
        let variables: Vec<_> = (0..keys.len()).map(|n| Term::key(n, keys[n].sort())).collect();
        self.substitute(&variables, keys)
    }

    pub fn map_args(&self, change: &mut dyn FnMut(&Term) -> Term) -> Vec<Term> {
        self.args().iter().map(change).collect()
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Term::List(items) = self else { return f.write_str(self.head()) };
        f.write_str("(")?;
        for (n, item) in items.iter().enumerate() {
            f.write_str(if n == 0 { "" } else { " " })?;
            item.fmt(f)?;
        }
        f.write_str(")")
    }
}

impl std::str::FromStr for Term {
    type Err = ();

    fn from_str(text: &str) -> Result<Term, ()> {
        const MAX_DEPTH: usize = 500;
        let (mut outer, mut items) = (Vec::new(), Vec::new());
        for token in text.split_inclusive(['(', ')', ' ', '\n']) {
            let name = token.trim_end_matches(['(', ')', ' ', '\n']);
            if !name.is_empty() {
                items.push(Term::atom(name));
            }
            match &token[name.len()..] {
                "(" if outer.len() == MAX_DEPTH => return Err(()),
                "(" => outer.push(std::mem::take(&mut items)),
                ")" => {
                    let list = std::mem::replace(&mut items, outer.pop().ok_or(())?);
                    items.push(Term::List(list.into()));
                }
                _ => {}
            }
        }
        items.pop().filter(|_| items.is_empty() && outer.is_empty()).ok_or(())
    }
}
